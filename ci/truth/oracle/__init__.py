"""Says which exit codes are right for a run, from the harm that its log shows.

Start at `judge`. `record` reads the log, and `harm` has the answer's types. Each other module asks one question:

  stored_data   Was a value of a key lost, doubled or wrong?
  jobs          Was a job or an element lost, doubled, invented or late?
  crashes       Did a process crash?
  recovery      Does everything work again?
  availability  How long were users not served, and how long did they wait?

The oracle knows the declared promises and limits. It knows neither the flaw nor how Stormglass reaches a verdict.
"""

from oracle import availability, crashes, jobs, recovery, stored_data
from oracle.harm import Truth
from oracle.record import Record


def judge(record: Record) -> Truth:
    questions = (stored_data, jobs, crashes, recovery, availability)
    return Truth(tuple(harm for question in questions for harm in question.harms(record)))
