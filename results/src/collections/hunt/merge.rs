//! Joins the results of the shards of a hunt.

use std::collections::BTreeMap;

use super::{Hunt, Point, WarnedRun};
use crate::collections::suite::campaign::{Plan, PlannedCase};
use crate::record::expectation::Expectation;

impl Hunt {
    /// Describes what keeps two hunts from being parts of one, by the rules of suites.
    pub fn difference(&self, other: &Hunt) -> Option<String> {
        self.plan().difference(&other.plan())
    }

    fn plan(&self) -> Plan {
        let mut case =
            PlannedCase::new("hunt".to_owned(), self.command.clone(), Expectation::Valid, Vec::new());
        case.fingerprint.clone_from(&self.inputs);
        let program = if self.program.is_empty() { "version 0.3.0" } else { &self.program };
        let mut plan = Plan::new(self.target.clone(), program.to_owned(), vec![case]);
        plan.id.clone_from(&self.campaign);
        // Without a campaign, each shard may draw its own seed.
        plan.seed = self.campaign.is_some().then_some(self.seed);
        plan.shards = self.shard.map(|shard| shard.count);
        plan
    }

    /// Adds the results of another shard. Of two findings with one fingerprint, it keeps the one that counts, or
    /// else the shrunk one. Returns the positions of the findings that come from `other`.
    pub fn join(&mut self, other: Hunt) -> Vec<usize> {
        self.seconds += other.seconds;
        self.runs = self.runs.saturating_add(other.runs);
        self.tested = self.tested.saturating_add(other.tested);
        self.aborted = self.aborted.saturating_add(other.aborted);
        self.cut_off = self.cut_off.saturating_add(other.cut_off);
        self.cut_off_runs.extend(other.cut_off_runs);
        self.late = self.late.saturating_add(other.late);
        self.late_runs.extend(other.late_runs);
        // A merge copies only the folders of findings.
        let warned = other.excused_assertion.map(|run| WarnedRun { folder: None, ..run });
        self.excused_assertion = self.excused_assertion.take().or(warned);
        self.absent_known.retain(|issue| other.absent_known.contains(issue));
        for (workload, operations) in other.operations {
            self.operations.entry(workload).or_default().add(&operations);
        }
        self.unavailable.extend(other.unavailable);
        for (class, attempts) in other.attempts {
            self.attempts.entry(class).or_default().add(&attempts);
        }
        self.first_untested = self.first_untested.take().or(other.first_untested);
        self.measured = self.measured.or(other.measured);
        self.has_no_faults |= other.has_no_faults;
        other.damage.into_iter().for_each(|damage| damage.add_to(&mut self.damage));
        self.problems.extend(other.problems);
        unite(&mut self.workloads, other.workloads);
        unite(&mut self.varieties, other.varieties);
        for (reason, names) in other.left_out {
            unite(self.left_out.entry(reason).or_default(), names);
        }
        for (workload, row) in other.cells {
            let own = self.cells.entry(workload).or_default();
            row.into_iter().for_each(|(variety, cell)| own.entry(variety).or_default().add(cell));
        }
        for (message, is_reached) in other.assertions {
            *self.assertions.entry(message).or_default() |= is_reached;
        }
        self.calls_agree = self.calls_agree.max(other.calls_agree);
        add_points(&mut self.points, other.points);
        add_points(&mut self.call_points, other.call_points);
        self.call_point_meanings.extend(other.call_point_meanings);
        self.longest_outage_seconds = self.longest_outage_seconds.max(other.longest_outage_seconds);
        self.undrawn_values.retain(|value| other.undrawn_values.contains(value));
        if let Some(coverage) = &other.scenarios {
            self.scenarios.get_or_insert_default().add(coverage);
        }
        self.spent_faults.extend(other.spent_faults);
        let mut taken = Vec::new();
        for mut finding in other.findings {
            let Some(at) = self.findings.iter().position(|own| own.fingerprint == finding.fingerprint) else {
                taken.push(self.findings.len());
                self.findings.push(finding);
                continue;
            };
            let own = &mut self.findings[at];
            if own.weight == finding.weight {
                own.count = own.count.saturating_add(finding.count);
                for (fingerprint, runs) in &finding.seen_with {
                    let sum = own.seen_with.entry(fingerprint.clone()).or_default();
                    *sum = sum.saturating_add(*runs);
                }
                finding.seen_with.clone_from(&own.seen_with);
                own.same_fields.append(&mut finding.same_fields);
                finding.same_fields.clone_from(&own.same_fields);
                own.awaits_repeat &= finding.awaits_repeat;
                finding.awaits_repeat = own.awaits_repeat;
                own.seconds = own.seconds.min(finding.seconds);
                (finding.count, finding.seconds) = (own.count, own.seconds);
            }
            let rank = |it: &super::Finding| {
                (it.weight, !it.fails(), it.folder.is_none(), it.shrunk.is_none(), it.beside.is_some())
            };
            if rank(&finding) < rank(own) {
                *own = finding;
                taken.push(at);
            }
        }
        taken
    }
}

fn add_points(points: &mut BTreeMap<String, Point>, others: BTreeMap<String, Point>) {
    for (name, point) in others {
        let own = points.entry(name).or_default();
        own.calls = own.calls.saturating_add(point.calls);
        own.tried = own.tried.saturating_add(point.tried);
        own.reached = own.reached.saturating_add(point.reached);
    }
}

fn unite(names: &mut Vec<String>, others: Vec<String>) {
    for name in others {
        if !names.contains(&name) {
            names.push(name);
        }
    }
}
