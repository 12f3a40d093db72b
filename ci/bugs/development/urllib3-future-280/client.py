import niquests
import stormglass


class Counters(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        self.http = niquests.Session(base_url=f"http://{self.address}", timeout=self.timeout, retries=0)
        # A proxy from the environment could not reach the server.
        self.http.trust_env = False

    def increment(self, key: str, amount: int) -> None:
        response = self.http.post(f"/counters/{key}", json=amount)
        response.raise_for_status()

    def read(self, key: str) -> int:
        response = self.http.get(f"/counters/{key}")
        response.raise_for_status()
        return int(response.json())


if __name__ == "__main__":
    stormglass.serve(Counters)
