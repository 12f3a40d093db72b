"""What the API's requests do in Redis, and the log of what they really did."""

from defect import Defect
from instance import Instance
from server import Request, Response
from store import Redis

READS = ("read", "elements", "effects", "pending", "watch")
INVENTED_IDS = 500_000_000
PRICE = 25
STOCK = 8
REFUSED_ORDER_PERIOD = 5

# Applies a change ARGV[2] times. Returns whether it matched, the key's version, and its value if it has one.
CHANGE = """
local operation, times, value, old = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4]
if operation == 'cas' and redis.call('GET', KEYS[1]) ~= old then return {0, 0} end
for _ = 1, times do
    redis.call('SET', 'previous:' .. KEYS[1], redis.call('GET', KEYS[1]) or 0)
    if operation == 'erase' then redis.call('DEL', KEYS[1])
    elseif operation == 'increment' then redis.call('INCRBY', KEYS[1], value)
    else redis.call('SET', KEYS[1], value) end
end
return {1, redis.call('INCR', 'version:' .. KEYS[1]), redis.call('GET', KEYS[1])}
"""
LIST_PENDING = """
local jobs = redis.call('LRANGE', 'todo', 0, -1)
for _, key in ipairs(redis.call('KEYS', 'held:*')) do
    for _, job in ipairs(redis.call('LRANGE', key, 0, -1)) do table.insert(jobs, job) end
end
return jobs
"""


def parts_of(operation: str, defect: Defect) -> list[str]:
    """Returns the parts of the API that a request uses, apart from the pool."""
    parts = ["node", "reads" if operation in READS else "changes"]
    return [*parts, "operation"] if operation == defect.operation else parts


class Operation:
    """One request. No flaw touches the data of the independent client, whose keys no worker or checker reads."""

    def __init__(self, me: Instance, defect: Defect, queue: Redis, request: Request) -> None:
        self.me = me
        self.defect = defect
        self.queue = queue
        self.request = request
        self.prefix = "user:" if request.is_independent else ""

    def perform(self) -> Response:
        arguments = self.request.arguments
        match self.request.operation:
            case "submit" | "add":
                return self.submit(int(arguments[0]))
            case "write" | "increment":
                return self.change(arguments[0], arguments[1])
            case "cas":
                return self.change(arguments[0], arguments[2], old=arguments[1])
            case "order":
                return self.order()
            case "refund" | "coupon":
                return 200, self.queue.numbers("INCR", self.request.operation)[0]
            case "read":
                return self.read(arguments[0])
            case "elements":
                return self.elements()
            case "effects":
                pairs = self.queue.numbers("HGETALL", "effects")
                return 200, [job for job, count in zip(pairs[::2], pairs[1::2], strict=True) for _ in range(count)]
            case "pending":
                return 200, sorted(set(self.queue.numbers("EVAL", LIST_PENDING, 0)))
        return 404, None

    def suffers(self, symptom: str) -> bool:
        if self.request.is_independent or symptom != self.defect.symptom:
            return False
        parts = [*parts_of(self.request.operation, self.defect), "key"]
        return self.defect.part in parts and self.defect.strikes(symptom, self.defect.part, self.defect.count("data"))

    def log(self, event: str, **fields: object) -> None:
        if not self.request.is_independent:
            self.me.log(event, **fields)

    def submit(self, job: int) -> Response:
        if self.suffers("loses"):
            self.log("removed", job=job)
            return 200, None
        self.queue.call("RPUSH", f"{self.prefix}todo", job)
        self.log("accepted", job=job)
        if self.suffers("invents"):
            self.queue.call("RPUSH", "todo", INVENTED_IDS + job)
        return 503 if self.suffers("denies") else 200, None

    def change(self, key: str, value: str, old: str = "") -> Response:
        is_lost = self.suffers("loses")
        erases = is_lost and self.defect.part == "key"
        times = 0 if is_lost and not erases else 2 if self.suffers("doubles") else 1
        status = 503 if self.suffers("denies") else 200
        is_as_answered = times == 1 and status == 200
        if not self.store(self.request.operation, key, [times, value, old], is_as_answered=is_as_answered):
            return 412, None
        if erases:
            self.store("erase", key, [1, "", ""], is_as_answered=False)
        return status, None

    def store(self, operation: str, key: str, arguments: list[object], *, is_as_answered: bool) -> bool:
        name = f"{self.prefix}key:{key}"
        has_matched, version, *stored = self.queue.numbers("EVAL", CHANGE, 1, name, operation, *arguments)
        if has_matched:
            value = stored[0] if stored else None
            self.log("stored", key=key, version=version, value=value, is_as_answered=is_as_answered)
        return bool(has_matched)

    def order(self) -> Response:
        number = self.queue.numbers("INCR", f"{self.prefix}orders")[0]
        if not self.request.is_independent and self.me.has_habit("sells-out") and number > STOCK:
            return 409, "sold out"
        if self.me.has_habit("refuses-orders") and number % REFUSED_ORDER_PERIOD == 0:
            return 409, "declined"
        if self.suffers("garbles"):
            self.log("misread", missing=[])
            return 200, 0
        return 200, PRICE

    def read(self, key: str) -> Response:
        values = self.queue.numbers("GET", f"{self.prefix}key:{key}")
        if values and self.suffers("garbles"):
            self.log("misread", missing=[])
            values = [value for value in self.queue.numbers("GET", f"previous:key:{key}") if value]
        return 200, values[0] if values else None

    def elements(self) -> Response:
        elements = self.queue.numbers("HKEYS", f"{self.prefix}effects")
        missing = [element for element in elements if self.defect.strikes("garbles", "reads", element)]
        if missing:
            self.log("misread", missing=missing)
        return 200, sorted(set(elements) - set(missing))
