//! The plan for a service or a client library, whose dependencies are not what is under test.
//!
//! Each run has one *theme*, and many trials of it. After the first round of a default run, the themes take
//! turns, so a short hunt has some of each.
//!
//! | module | contents |
//! |---|---|
//! | `parts` | the callers and their dependencies, and the faults that each may get |
//! | `layout` | turns trials into a run |
//! | `points`, `at_calls` | the network calls that were seen; the trials at them |
//! | `brief` | short faults on one part |
//! | `outages` | long outages, and holders of a lock that are cut off |
//! | `spent` | the trials that have shown their finding, and are left out from then on |

mod at_calls;
mod brief;
mod layout;
mod outages;
mod parts;
mod points;
mod spent;

use results::internal::{FollowUp, Hunt};

use super::draw::{Drawer, Drawn};
use super::lanes::Pace;
use super::menu::Menu;
use crate::drivers::failure_search::sample::Sample;
use at_calls::Reach;
use layout::Layout;
use outages::{Load, Way};
pub(super) use parts::Part;
use points::{Action, CallPoints};
use spent::Spent;

/// A number is the position of a part.
#[derive(Clone, Copy, PartialEq)]
enum Theme {
    Calls(Action),
    /// Calls that a timer causes, and that a trial must wait for.
    RareCalls,
    Brief(usize),
    Outage(usize, Way, Load),
    /// One outage that outlasts the default timeouts of most libraries.
    LongOutage(usize, Way),
    Holder,
    /// A run of the plan that every system gets.
    Usual,
}

impl Theme {
    fn pace(self) -> Pace {
        match self {
            Theme::Calls(Action::Hold)
            | Theme::RareCalls
            | Theme::Outage(..)
            | Theme::LongOutage(..)
            | Theme::Holder => Pace::Waiting,
            Theme::Calls(_) | Theme::Brief(_) | Theme::Usual => Pace::Busy,
        }
    }

    /// Returns its share of the runs with its pace. An outage is the same each time, and calls are many.
    fn weight(self) -> f64 {
        match self {
            Theme::Calls(Action::Cut | Action::Hold) | Theme::RareCalls | Theme::Holder => 3.0,
            Theme::Calls(_) | Theme::Usual => 2.0,
            Theme::Brief(_) | Theme::Outage(..) => 1.0,
            Theme::LongOutage(..) => 0.25,
        }
    }
}

/// What comes next.
pub(super) enum Turn {
    Run(Box<Drawn>),
    /// The usual run with this number.
    Usual(u64),
}

pub(super) struct OwnCode {
    parts: Vec<Part>,
    /// Each with the number of its runs. Among equals, the earlier one comes first.
    themes: Vec<(Theme, u64)>,
    points: CallPoints,
    spent: Spent,
}

impl OwnCode {
    /// Returns `None` if only the servers are under test, or flags decide on the faults.
    pub(super) fn of(menu: &Menu) -> Option<Self> {
        if !menu.aims_at_own_code && !menu.also_tests_client {
            return None;
        }
        let mut plan = OwnCode {
            parts: Part::all(menu),
            themes: Vec::new(),
            points: CallPoints::default(),
            spent: Spent::default(),
        };
        let parts = 0..plan.parts.len();
        plan.add([Theme::Calls(Action::Cut), Theme::Holder]);
        plan.add(parts.clone().map(Theme::Brief));
        plan.add([Theme::Calls(Action::KillCaller), Theme::Usual, Theme::Calls(Action::KillCallee)]);
        plan.add_outages(&outages::FIRST);
        plan.add([Theme::Calls(Action::Hold), Theme::RareCalls]);
        // A worker that is silent inside a job is a long holder too.
        plan.add(parts.map(|part| Theme::Outage(part, Way::Paused, Load::Busy)));
        plan.add_long_outages();
        plan.add_outages(&outages::LATER);
        plan.themes.retain(|(theme, _)| menu.aims_at_own_code || *theme != Theme::Usual);
        Some(plan)
    }

    fn add(&mut self, themes: impl IntoIterator<Item = Theme>) {
        for theme in themes {
            if self.themes.iter().all(|(known, _)| *known != theme) {
                self.themes.push((theme, 0));
            }
        }
    }

    /// A part of the user's is a dependency too, once another part has called it.
    fn dependencies(&self) -> Vec<usize> {
        let is_dependency =
            |at: &usize| !self.parts[*at].is_own || self.points.is_called(&self.parts[*at].name);
        (0..self.parts.len()).filter(is_dependency).collect()
    }

    fn add_outages(&mut self, kinds: &[(Way, Load)]) {
        for (way, load) in kinds {
            self.add(self.dependencies().into_iter().map(|part| Theme::Outage(part, *way, *load)));
        }
    }

    fn add_long_outages(&mut self) {
        for way in [Way::Killed, Way::Paused] {
            self.add(self.dependencies().into_iter().map(|part| Theme::LongOutage(part, way)));
        }
    }

    /// Returns the run that measures the system. It has the first round of a default run. If the target promises none
    /// of that, it has calls of any kind.
    pub(super) fn first(&mut self, seed: u64, drawer: &Drawer<'_>) -> Option<Drawn> {
        let mut layout = Layout::of_first_run(seed, drawer, &self.spent);
        if layout.add_first_round() {
            return layout.finish();
        }
        at_calls::lay_out(&mut layout, &self.parts, &mut self.points, Action::Cut, Reach::Frequent);
        self.themes[0].1 += 1;
        layout.finish()
    }

    /// Returns the next run with this pace, unless no such theme has a trial that fits.
    pub(super) fn next(&mut self, pace: Pace, seed: u64, drawer: &Drawer<'_>) -> Option<Turn> {
        let mut open = Vec::from_iter((0..self.themes.len()).filter(|at| self.themes[*at].0.pace() == pace));
        loop {
            let share = |at: &usize| self.themes[*at].1 as f64 / self.themes[*at].0.weight();
            let at = *open.iter().min_by(|one, other| share(one).total_cmp(&share(other)))?;
            let (theme, round) = self.themes[at];
            if let Some(turn) = self.turn(theme, round, seed, drawer) {
                self.themes[at].1 += 1;
                return Some(turn);
            }
            open.retain(|other| *other != at);
        }
    }

    fn turn(&mut self, theme: Theme, round: u64, seed: u64, drawer: &Drawer<'_>) -> Option<Turn> {
        let OwnCode { parts, points, spent, .. } = self;
        let mut layout = Layout::new(seed, round, theme.pace(), drawer, spent);
        match theme {
            Theme::Usual => return Some(Turn::Usual(round)),
            Theme::Calls(action) => at_calls::lay_out(&mut layout, parts, points, action, Reach::Frequent),
            Theme::RareCalls => {
                for action in Action::ALL.into_iter().cycle().skip(round as usize).take(Action::ALL.len()) {
                    at_calls::lay_out(&mut layout, parts, points, action, Reach::Rare);
                }
            }
            Theme::Brief(part) => brief::lay_out(&mut layout, &parts[part]),
            Theme::Outage(part, way, load) => outages::lay_out(&mut layout, &parts[part], way, load),
            Theme::LongOutage(part, way) => outages::lay_out_long(&mut layout, &parts[part], way),
            Theme::Holder => outages::cut_off_holders(&mut layout),
        }
        layout.finish().map(|drawn| Turn::Run(Box::new(drawn)))
    }

    /// Returns a usual run without the faults that have shown their finding.
    pub(super) fn without_spent(&self, drawn: Drawn) -> Drawn {
        let mut steps = drawn.scenario.plan().map(|plan| plan.schedule.steps).unwrap_or_default();
        let planned = steps.len();
        steps.retain(|step| !self.spent.excludes(step, drawn.scenario.seed()));
        if steps.len() == planned {
            drawn
        } else {
            Drawn { scenario: drawn.scenario.with_steps(steps), ..drawn }
        }
    }

    /// Learns from a run. `sample` is `None` if the run was lost.
    pub(super) fn note(&mut self, drawn: &Drawn, sample: Option<&Sample>, hunt: &mut Hunt) {
        let Ok(plan) = drawn.scenario.plan() else { return };
        self.points.note(&plan, drawn.workload(), sample, hunt);
        self.add_outages(&outages::FIRST);
        self.add_long_outages();
        self.add_outages(&outages::LATER);
    }

    pub(super) fn note_failures(
        &mut self,
        drawn: &Drawn,
        sample: &Sample,
        follow_up: &FollowUp,
        hunt: &mut Hunt,
    ) {
        let Ok(plan) = drawn.scenario.plan() else { return };
        // If the servers are under test too, the usual runs keep their faults.
        let may_spend =
            self.themes.iter().any(|(theme, _)| *theme == Theme::Usual) || plan.schedule.watches_calls();
        if drawn.is_promised && may_spend {
            self.spent.note(&plan, sample, follow_up, hunt);
        }
    }
}

#[cfg(test)]
mod tests;
