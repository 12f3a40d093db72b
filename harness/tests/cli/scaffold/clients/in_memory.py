"""Every method of targets/helpers/README.md, for a run with one client."""

import stormglass

values, items = {}, []


class Memory(stormglass.Client):
    def read(self, key):
        return values.get(key)

    def write(self, key, value):
        values[key] = value

    def cas(self, key, old, new):
        return self.read(key) == old and self.write(key, new) is None

    def add(self, element):
        items.append(element)

    def read_all(self):
        return items

    def increment(self, key, amount):
        values[key] = values.get(key, 0) + amount

    def dequeue(self):
        return items.pop(0) if items else None

    def submit(self, job):
        with stormglass.job(job):
            items.append(job)

    def pending(self):
        return []

    def txn(self, steps):
        for f, key, value in steps:
            if f != "r":
                values[key] = value if f == "w" else [*values.get(key, []), value]
            yield f, key, self.read(key) if f == "r" else value

    def insert_if_absent(self, key, a, b):
        return self.cas(key, None, (a, b))

    def open(self, balances):
        values.update(balances)

    def transfer(self, source, target, amount):
        if enough := values[source] >= amount:
            values[source] -= amount
            values[target] += amount
        return enough

    def balances(self, accounts):
        return {account: self.read(account) for account in accounts}

    def publish(self, value):
        items.append(value)
        return len(items)

    def watch(self, revision):
        return list(enumerate(items, 1))[revision - 1 :]

    def generate(self):
        return self.publish(len(items) + 1)

    def send(self, key, message):
        values.setdefault(key, []).append(message)
        return len(values[key]) - 1

    def poll(self, key, offset):
        return list(enumerate(values.get(key, [])))[offset:]

    def commit(self, txn):
        items.append(txn)

    def outcome(self, txn=None):
        return [{"txn": known, "outcome": "committed"} for known in items if txn in (None, known)]

    def leader(self):
        return {"leader": "n1", "term": 1}

    def acquire(self, lock=None):
        return {"token": self.generate()}

    def renew(self, lock=None):
        return True

    def release(self, lock=None):
        pass

    def fenced_write(self, request):
        pass

    enqueue, final_read, add_row, rows = add, read, generate, read_all


stormglass.serve(Memory)
