use super::*;
use crate::judgement::weight::Weight;

fn tested(runs: u64) -> Hunt {
    let row = BTreeMap::from(
        [Hunt::ANY, "kill"]
            .map(|name| (name.to_owned(), Cell { runs, faults: runs, operations: 900, failed: 0 })),
    );
    Hunt {
        finished: true,
        runs,
        tested: runs,
        workloads: vec!["set".to_owned(), "lock".to_owned()],
        varieties: vec!["kill".to_owned(), "pause".to_owned()],
        cells: BTreeMap::from([("set".to_owned(), row)]),
        ..Hunt::default()
    }
}

fn finding(fingerprint: &str, weight: Weight) -> Finding {
    Finding { fingerprint: fingerprint.to_owned(), weight, count: 2, ..Finding::default() }
}

#[test]
fn passes_only_after_enough_tests_and_fails_junit_otherwise() {
    let with = |finding| Hunt { findings: vec![finding], ..tested(9) };
    let known = |expired| {
        let (anomaly, link, until) = Default::default();
        let known = Some(KnownIssue { anomaly, link, until, always: false, expired });
        with(Finding { known, ..finding("lost: set", Weight::Counts) })
    };
    let cases = [
        (tested(9), 0),
        (tested(4), 2),
        (Hunt { cut_off: 6, ..tested(5) }, 2),
        (Hunt { runs: 19, ..tested(9) }, 2),
        (Hunt { runs: 19, aborted: 10, ..tested(9) }, 255),
        (Hunt { finished: false, ..tested(9) }, 2),
        (Hunt { cells: tested(4).cells, ..tested(9) }, 2),
        (Hunt { problems: vec!["shard 2 is missing".to_owned()], ..tested(9) }, 2),
        (with(finding("lost: set", Weight::Counts)), 1),
        (Hunt { finished: false, ..with(finding("lost: set", Weight::Counts)) }, 1),
        (with(finding("lost: set", Weight::Unpromised)), 0),
        (with(finding("not-recovered: timeout", Weight::Unresolved)), 2),
        (with(finding("not-recovered: timeout", Weight::OnlyUnderLoad)), 0),
        (
            Hunt {
                cut_off_runs: vec![CutOffRun { exceeds_recovery_limit: true, ..CutOffRun::default() }],
                ..tested(9)
            },
            2,
        ),
        (known(false), 0),
        (known(true), 1),
    ];
    for (mut hunt, code) in cases {
        hunt.conclude();
        assert_eq!(hunt.exit_code, code, "{hunt:?}");
        let xml = hunt.junit().unwrap();
        assert_eq!(xml.contains("<failure") || xml.contains("<error"), code != 0, "{xml}");
    }
}

#[test]
fn enough_faults_replace_the_five_runs_and_no_other_condition() {
    let with_faults = |faults| Hunt { cells: tested(faults).cells, ..tested(2) };
    let enough = || with_faults(FAULTS_FOR_RUNS);
    let overdue = CutOffRun { exceeds_recovery_limit: true, ..CutOffRun::default() };
    for (mut hunt, code) in [
        (enough(), 0),
        (with_faults(FAULTS_FOR_RUNS - 1), 2),
        (Hunt { cut_off: 3, ..enough() }, 2),
        (Hunt { runs: 5, ..enough() }, 2),
        (Hunt { finished: false, ..enough() }, 2),
        (Hunt { cut_off_runs: vec![overdue], ..enough() }, 2),
    ] {
        hunt.conclude();
        assert_eq!(hunt.exit_code, code, "{hunt:?}");
    }
}

#[test]
fn agree_is_suggested_only_if_no_shard_has_seen_it() {
    for (shards, is_suggested) in
        [([None, None], false), ([Some(false), None], true), ([Some(true), Some(false)], false)]
    {
        let [mut hunt, other] = shards.map(|calls_agree| Hunt { calls_agree, ..tested(9) });
        hunt.join(other);
        assert_eq!(hunt.markdown().contains("never called"), is_suggested, "{shards:?}");
    }
}

#[test]
fn an_outage_that_an_earlier_version_has_cleared_for_not_recurring_keeps_a_merge_from_passing() {
    let dir = tempfile::tempdir().unwrap();
    for (fingerprint, code) in
        [("not-recovered: timeout", 2), ("not-judged: timeout", 2), ("harness-failure: x", 0)]
    {
        let findings = vec![finding(fingerprint, Weight::OnlyUnderLoad)];
        let old = Hunt { format: Hunt::FORMAT, findings, ..tested(9) };
        std::fs::write(dir.path().join(HUNT), serde_json::to_vec(&old).unwrap()).unwrap();
        let mut all = Hunt { findings: vec![finding(fingerprint, Weight::Unpromised)], ..tested(9) };
        all.join(Hunt::read(dir.path()).unwrap());
        all.conclude();
        assert_eq!(all.exit_code, code, "{fingerprint}");
    }
}

#[test]
fn names_what_was_never_reached() {
    let text = tested(9).markdown();
    assert!(text.contains("| kill | 9 / 9 / 900 | – |"), "{text}");
    assert!(!text.contains("| pause |"), "{text}");
    assert!(
        text.contains("Workloads never reached: lock") && text.contains("Faults never reached: pause"),
        "{text}"
    );
}

#[test]
fn a_weaker_anomaly_is_listed_under_the_main_one_of_its_run() {
    let beside =
        |name, main: &str| Finding { beside: Some(main.to_owned()), ..finding(name, Weight::Counts) };
    let findings = vec![
        finding("apart", Weight::Unpromised),
        finding("main", Weight::Counts),
        beside("weaker", "main"),
        beside("orphan", "apart"),
    ];
    let hunt = Hunt { findings, ..tested(9) };
    let listed = hunt.listed();
    let names: Vec<_> = listed.iter().map(|(it, weaker)| (it.fingerprint.as_str(), weaker.len())).collect();
    assert_eq!(names, [("main", 1), ("orphan", 0), ("apart", 0)]);
}

/// Returns the groups of a hunt of 100 runs, given the fingerprints that occurred together and how often.
fn groups(runs: &[(&[&str], u64)]) -> Vec<Vec<String>> {
    let mut hunt = tested(100);
    let all = BTreeMap::from([(Hunt::ANY.to_owned(), Cell { runs: 100, ..Cell::default() })]);
    hunt.cells.insert(String::new(), all);
    for (names, count) in runs {
        for name in *names {
            let seen_with = names.iter().filter(|other| *other != name).map(|it| ((*it).to_owned(), *count));
            let seen =
                Finding { count: *count, seen_with: seen_with.collect(), ..finding(name, Weight::Counts) };
            hunt.join(Hunt { findings: vec![seen], ..Hunt::default() });
        }
    }
    let names = |(lead, others): (&Finding, Vec<&Finding>)| {
        Vec::from_iter([lead].into_iter().chain(others).map(|it| it.fingerprint.clone()))
    };
    hunt.listed().into_iter().map(names).collect()
}

#[test]
fn failures_that_occur_together_are_one_finding_under_their_anomaly() {
    let [invariant, lost, reused, crash] =
        ["broken-invariant: entry", "lost: set", "token-reused: lock", "server-crash: index"];
    let runs: [(&[&str], _); 4] =
        [(&[invariant], 20), (&[invariant, lost], 5), (&[invariant, reused], 1), (&[invariant, crash], 3)];
    assert_eq!(groups(&runs), [[lost, invariant, reused, crash]]);
    assert_eq!(groups(&[(&[reused], 1), (&["token-reused: locks"], 1)]).len(), 1);
    assert_eq!(groups(&[(&[lost], 3), (&["lost-write: register"], 1)]).len(), 1);
}

#[test]
fn independent_bugs_stay_apart_although_they_meet() {
    let [stale, lost, error] = ["stale-read: set", "lost: set", "log-error: KeyError"];
    for runs in [
        &[(&[stale][..], 20), (&[lost], 10), (&[stale, lost, "overtaken: set"], 2)][..],
        &[(&[stale], 95), (&[stale, lost], 5)],
        &[(&[lost], 10), (&["stale-read: register"], 15), (&[lost, stale], 1)],
        &[(&[lost, error], 1)],
        &[(&[error], 50), (&[error, lost], 2)],
        &[(&["assertion: stock", "assertion: price"], 5)],
    ] {
        assert_eq!(groups(runs).len(), 2, "{runs:?}");
    }
}

#[test]
fn shards_join_by_fingerprint_and_a_finding_that_counts_wins() {
    let of = |weight, third| {
        let findings =
            vec![finding("a", Weight::Counts), finding("b", weight), finding(third, Weight::Counts)];
        Hunt { findings, ..tested(9) }
    };
    let mut hunt = of(Weight::Unpromised, "c");
    assert_eq!(hunt.join(of(Weight::Counts, "d")), [1, 3]);
    let found: Vec<_> =
        hunt.findings.iter().map(|it| (it.fingerprint.as_str(), it.count, it.fails())).collect();
    assert_eq!(found, [("a", 4, true), ("b", 2, true), ("c", 2, true), ("d", 2, true)]);
    assert_eq!((hunt.runs, hunt.cell("set", "kill").faults), (18, 18));
}

#[test]
fn text_from_a_server_stays_text() {
    let hunt = Hunt { findings: vec![finding("log-error: </script><b>|", Weight::Counts)], ..tested(9) };
    for output in [hunt.page(), hunt.markdown(), hunt.junit().unwrap()] {
        assert!(!output.contains("</script><b>"));
    }
}
