"""Injects faults from pytest. Tests need these names only for annotations and `pytest.raises`.

    @pytest.mark.stormglass("redis")
    def test_a_silent_cache_times_out(storm: Storm) -> None:
        cache = Cache(storm.url())
        with storm.fault("pause"), pytest.raises(TimeoutError):
            cache.get("price")

| module | purpose |
|---|---|
| `storm` | what a test calls; start here |
| `faults` | a fault as a block and as a handle |
| `each_call` | the block whose calls fail, one in each trial |
| `trials` | runs a test again with fresh fixtures |
| `catching` | finds out whether a test has caught exactly our error |
| `answers` | the values that calls return |
| `waiting` | `eventually` |
| `plugin` | the fixtures, and the sharing of deployments |
| `marker` | turns the marker into a command line |
| `setting` | reads the project-wide setting |
| `suite` | starts that setting's deployment before the application is imported |
| `environment` | sets the application's variables |
| `django_connections` | lets Django clean up after a fault |
| `judging` | merges pytest's result of a test with that of Stormglass |
| `deployment` | the start, the tests and the stop of one system |
| `link` | the process `stormglass drive` and its pipes |
| `program` | finds the program, or says why this machine has none |

The package is not called `stormglass`, because projects have copies of the client helper under that name.
"""

from .answers import Endpoint, Sentinel, Verdict
from .each_call import EachCallBlock
from .faults import AsyncFault, Fault, FaultBlock
from .link import StormglassError, StormglassWarning
from .storm import AsyncStorm, Storm

__all__ = [
    "AsyncFault",
    "AsyncStorm",
    "EachCallBlock",
    "Endpoint",
    "Fault",
    "FaultBlock",
    "Sentinel",
    "Storm",
    "StormglassError",
    "StormglassWarning",
    "Verdict",
]
