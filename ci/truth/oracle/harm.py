"""Harm, and the exit codes that report it."""

from dataclasses import dataclass

VALID, INVALID, UNKNOWN, NOT_RECOVERED = 0, 1, 2, 3

# Why a harm allows both answers.
OUT_OF_REACH = "out of reach"
NEAR_LIMIT = "near a limit"
UNCERTAIN = "uncertain"
DOUBTS = (OUT_OF_REACH, NEAR_LIMIT, UNCERTAIN)


@dataclass(frozen=True)
class Harm:
    """The exit code `UNKNOWN` reports a crash, and only if the run names it."""

    text: str
    codes: tuple[int, ...]
    doubt: str | None = None


@dataclass(frozen=True)
class Truth:
    harms: tuple[Harm, ...]

    @property
    def codes(self) -> set[int]:
        codes = {code for harm in self.harms for code in harm.codes}
        return codes if self.is_harmed else codes | {VALID}

    @property
    def is_harmed(self) -> bool:
        return any(harm.doubt is None for harm in self.harms)

    @property
    def doubt(self) -> str | None:
        """Returns why both answers are right, if they are."""
        doubts = {harm.doubt for harm in self.harms}
        return None if self.is_harmed else next((doubt for doubt in DOUBTS if doubt in doubts), None)

    @property
    def reason(self) -> str:
        certain = [harm.text for harm in self.harms if harm.doubt is None]
        doubtful = [f"{harm.text} ({harm.doubt})" for harm in self.harms if harm.doubt]
        texts = list(dict.fromkeys(certain + doubtful))
        return "; ".join(texts[:3]) or "no harm"
