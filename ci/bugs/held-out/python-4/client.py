import redis
import stormglass


class Counters(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        self.db = redis.Redis(self.host, self.port, socket_timeout=self.timeout)

    def increment(self, key: str, amount: int) -> None:
        with self.db.pipeline() as pipe:
            pipe.watch(key)
            current = int(pipe.get(key) or 0)
            pipe.multi()
            pipe.set(key, current + amount)
            try:
                pipe.execute()
            except redis.WatchError as error:
                # This type also reports a lost connection, after which the outcome is unknown.
                if "changed" in str(error):
                    raise stormglass.Contention(str(error)) from error
                raise

    def read(self, key: str) -> int:
        return int(self.db.get(key) or 0)


if __name__ == "__main__":
    stormglass.serve(Counters)
