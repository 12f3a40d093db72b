use super::*;
use crate::faults::spec::{FaultSpec, NamedSpec};

fn nodes(n: usize) -> Vec<String> {
    (1..=n).map(|i| format!("n{i}")).collect()
}

fn options(faults: &[&str]) -> ScheduleOptions {
    ScheduleOptions {
        faults: faults.iter().map(|f| f.parse::<FaultSpec>().unwrap().into()).collect(),
        upgrades: 1,
        interval: Duration::from_secs(5),
        time_limit: Duration::from_secs(30),
        after: None,
        most_at_once: None,
        failpoints: vec!["here".to_owned()],
        clients: 10,
        has_primaries: true,
        impossible: Vec::new(),
    }
}

#[test]
fn lists_individually_partitioned_clients() {
    let lone = |faults: &[&str]| Schedule::draw(&options(faults), &nodes(5), 7).lone_clients();
    assert_eq!(lone(&["partition", "kill"]), None);
    assert_eq!(lone(&["partition:no-clients"]), Some(BTreeSet::new()));
    let some = lone(&["partition:no-clients", "partition:one-client"]).unwrap();
    assert!(!some.is_empty() && some.iter().all(|client| *client < 10), "{some:?}");
}

#[test]
fn draws_are_reproducible_and_independent_per_class() {
    let both = Schedule::draw(&options(&["partition", "kill"]), &nodes(5), 7);
    assert_eq!(both, Schedule::draw(&options(&["partition", "kill"]), &nodes(5), 7));
    assert_ne!(both, Schedule::draw(&options(&["partition", "kill"]), &nodes(5), 8));
    let kills = |s: &Schedule| -> Vec<Step> {
        let kills = s.steps.iter().filter(|s| s.fault.class() == FaultClass::Kill).cloned();
        kills.map(|step| Step { id: 0, ..step }).collect()
    };
    assert_eq!(kills(&both), kills(&Schedule::draw(&options(&["kill"]), &nodes(5), 7)));
}

#[test]
fn each_class_occurs_ends_in_time_and_never_overlaps_itself() {
    for seed in 0..200 {
        for n in 2..8 {
            let schedule = Schedule::draw(&options(&["partition", "kill", "pause"]), &nodes(n), seed);
            for class in [FaultClass::Partition, FaultClass::Kill, FaultClass::Pause] {
                let mut end = 0;
                let steps: Vec<_> = schedule.steps.iter().filter(|s| s.fault.class() == class).collect();
                assert!(steps.len() >= 2, "{class} only {} times with seed {seed}", steps.len());
                for step in steps {
                    assert!(step.at_ms >= end);
                    end = step.at_ms + step.for_ms;
                    assert!(end <= 30_000);
                }
            }
        }
    }
}

#[test]
fn reads_stored_schedule_and_rejects_invalid_ones() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("schedule.json");
    let schedule = Schedule::draw(&options(&["partition", "kill", "pause"]), &nodes(5), 3);
    std::fs::write(&path, serde_json::to_string_pretty(&schedule).unwrap()).unwrap();
    assert_eq!(Schedule::read(&path, &nodes(5)).unwrap(), schedule);

    let step =
        |fault: &str| format!(r#"{{"format":1,"steps":[{{"id":4,"at_ms":1,"for_ms":1,"fault":{fault}}}]}}"#);
    let cases = [
        ("{".to_owned(), "line 1 column 1"),
        (r#"{"format":9,"steps":[]}"#.to_owned(), "format 9 is newer than 1"),
        (step(r#"{"class":"kill","aim":"one","nodes":["n9"]}"#), "step 4: the node `n9` does not exist"),
        (step(r#"{"class":"kill","aim":"one"}"#), "selector `one` needs `nodes`"),
        (
            step(r#"{"class":"partition","kind":"custom","grudge":{"n1":["n7"]}}"#),
            "step 4: the partition names an unknown node `n7`",
        ),
        (step(r#"{"class":"melt"}"#), "unknown variant `melt`"),
        (step(r#"{"class":"kill","aim":"one","nodes":["n1"],"how":"softly"}"#), "unknown field `how`"),
        (step(r#"{"class":"slow","aim":"all","nodes":[],"share":0.5}"#), "`nodes` is empty"),
    ];
    for (text, expected) in cases {
        std::fs::write(&path, text).unwrap();
        let error = Schedule::read(&path, &nodes(5)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}\nshould contain\n{expected}");
    }
}

#[test]
fn limits_concurrent_faults() {
    let options =
        ScheduleOptions { most_at_once: Some(1), ..options(&["partition", "kill", "clock", "disk"]) };
    for seed in 0..50 {
        let schedule = Schedule::draw(&options, &nodes(5), seed);
        assert!(schedule.steps.len() > 2);
        for pair in schedule.steps.windows(2) {
            assert!(pair[0].at_ms + pair[0].for_ms <= pair[1].at_ms);
        }
    }
}

#[test]
fn half_open_kills_the_partitioned_node() {
    let schedule = Schedule::draw(&options(&["half-open"]), &nodes(5), 1);
    let [cut, kill] = &schedule.steps[..2] else { panic!("two steps: {schedule:?}") };
    let Fault::Partition { grudge: Some(partition), .. } = &cut.fault else { panic!("{cut:?}") };
    assert_eq!(kill.fault.nodes(), Some(&partition.smaller_side()[..]));
    assert!(kill.at_ms + kill.for_ms < cut.at_ms + cut.for_ms);
}

#[test]
fn triggers_round_trip() {
    for text in ["election", "recovery", "log:became leader: yes"] {
        assert_eq!(text.parse::<Trigger>().unwrap().to_string(), text);
    }
    assert!("log:".parse::<Trigger>().is_err() && "lunch".parse::<Trigger>().is_err());
    // Schedule files use this spelling.
    assert_eq!(serde_json::from_str::<Trigger>(r#""new-primary""#).unwrap(), Trigger::NewPrimary);
}

#[test]
fn does_not_select_primaries_in_leaderless_system() {
    let options = ScheduleOptions { has_primaries: false, ..options(&["partition", "kill", "clock"]) };
    for seed in 0..50 {
        let schedule = Schedule::draw(&options, &nodes(5), seed);
        assert!(schedule.steps.iter().all(|step| !step.fault.depends_on_primaries()));
    }
}

#[test]
fn avoids_nodes_that_are_down() {
    let mut met = 0;
    for seed in 0..200 {
        let schedule = Schedule::draw(&options(&["kill:one", "pause:one"]), &nodes(3), seed);
        for (at, step) in schedule.steps.iter().enumerate() {
            let active_faults = schedule.steps[..at].iter().filter(|s| s.at_ms + s.for_ms > step.at_ms);
            for kill in active_faults.filter(|other| other.fault.brings_down()) {
                met += 1;
                assert_ne!(kill.fault.nodes(), step.fault.nodes(), "seed {seed}, step {}", step.id);
            }
        }
    }
    assert!(met > 100, "the faults overlapped only {met} times");
}

#[test]
fn faults_that_cause_a_trigger_do_not_wait_for_it() {
    for trigger in [Trigger::Recovery, Trigger::NewPrimary] {
        let options = ScheduleOptions { after: Some(trigger), ..options(&["kill", "pause"]) };
        for step in Schedule::draw(&options, &nodes(3), 1).steps {
            assert_eq!(step.after.is_none(), step.fault.brings_down());
        }
    }
    let alone = ScheduleOptions { after: Some(Trigger::NewPrimary), ..options(&["kill:primaries"]) };
    assert!(Schedule::draw(&alone, &nodes(3), 1).steps.iter().all(|step| step.after.is_some()));
}

#[test]
fn named_faults_leave_other_tracks_alone_and_upgrade_once() {
    let standard = ScheduleOptions { interval: Duration::from_secs(1), ..options(&["partition", "pause"]) };
    let mut all = standard.clone();
    for text in ["command:a@one", "drill:b", "rolling:upgrade", "pause@clients", "pause:proxy"] {
        let spec = NamedSpec::parse(text).unwrap().or_else(|| NamedSpec::parse_process(text).unwrap());
        all.faults.push(FaultSpec::Named(spec.unwrap()).into());
    }
    let standard_steps = |schedule: Schedule| -> Vec<Step> {
        let steps = schedule.steps.into_iter().filter(|step| step.fault.is_standard());
        steps.map(|step| Step { id: 0, ..step }).collect()
    };
    for seed in 0..20 {
        let schedule = Schedule::draw(&all, &nodes(3), seed);
        assert_eq!(schedule.faults().filter(|fault| fault.is_upgrade()).count(), 1);
        assert!(schedule.steps.is_sorted_by_key(|step| (step.at_ms, !step.fault.is_standard())));
        assert_eq!(standard_steps(schedule), standard_steps(Schedule::draw(&standard, &nodes(3), seed)));
    }
}

#[test]
fn faults_that_share_a_class_keep_their_json() {
    for (json, label) in [
        (r#"{"class":"kill","aim":"one","nodes":["n1"]}"#, "kill:one"),
        (r#"{"class":"kill","process":"proxy","aim":"one","nodes":["n1"]}"#, "kill:proxy"),
        (r#"{"class":"kill","aim":"clients","choice":3}"#, "kill:clients"),
        (r#"{"class":"pause","aim":"clients","during":"read","choice":3}"#, "pause:clients-in-read"),
    ] {
        let fault: Fault = serde_json::from_str(json).unwrap();
        assert_eq!((fault.label().as_str(), serde_json::to_string(&fault).unwrap().as_str()), (label, json));
    }
}

#[test]
fn no_fault_is_planned_on_a_server_that_another_keeps_down() {
    let options = options(&["kill", "pause"]);
    let mut moved = 0;
    for seed in 0..100 {
        let drawn = Schedule::draw(&options, &nodes(1), seed);
        let schedule = drawn.clone().without_conflicts(&options, &nodes(1));
        moved += usize::from(schedule != drawn);
        let of = |class| schedule.steps.iter().filter(move |step| step.fault.class() == class);
        for pause in of(FaultClass::Pause) {
            let covers = |kill: &Step| {
                kill.at_ms < pause.at_ms && pause.at_ms + pause.for_ms / 2 <= kill.usual_end_ms()
            };
            assert!(!of(FaultClass::Kill).any(covers), "seed {seed}: {pause:?}");
            let overlaps = |other: &Step| other.at_ms < pause.at_ms && pause.at_ms < other.usual_end_ms();
            assert!(!of(FaultClass::Pause).any(overlaps) && pause.usual_end_ms() <= 30_000, "seed {seed}");
        }
        assert!(schedule.steps.is_sorted_by_key(|step| step.at_ms));
    }
    assert!(moved > 50, "{moved}");
}
