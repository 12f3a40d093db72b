import pytest
from reminders import remind, state


@pytest.mark.stormglass("reminders.toml", scope="session")
def test_an_undeliverable_reminder_is_reported(storm):
    api = storm.address("api")
    with storm.fault("network:reset=100%@api+vendor"):
        reminder = remind(api)
        storm.eventually(lambda: state(api, reminder) == "failed", within=10)
