import stormglass
from psycopg_pool import AsyncConnectionPool


class Orders(stormglass.Client):
    reconnects = True

    async def connect(self) -> None:
        url = f"postgresql://postgres@{self.address}?connect_timeout=2"
        self.pool = AsyncConnectionPool(url, open=False)
        await self.pool.open()

    async def add(self, order: int) -> None:
        async with self.pool.connection() as connection:
            await connection.execute("INSERT INTO orders VALUES (%s)", [order])

    async def read_all(self) -> list[int]:
        async with self.pool.connection() as connection:
            rows = await connection.execute("SELECT id FROM orders")
            return [row[0] for row in await rows.fetchall()]


if __name__ == "__main__":
    stormglass.serve(Orders)
