use std::time::Duration;

use serde_json::json;

use super::*;

#[test]
fn released_types_agree_with_those_of_the_program() {
    let nodes = ["n1", "n2", "n3"].map(str::to_owned);
    let options = ScheduleOptions {
        faults: profile::every_class(),
        interval: Duration::from_secs(1),
        time_limit: Duration::from_secs(30),
        after: Some(Trigger::Recovery),
        most_at_once: None,
        failpoints: vec!["here".to_owned()],
        clients: 3,
        has_primaries: true,
        impossible: &[],
    };
    let released = Schedule::draw(&options, &nodes, 1);
    let current = released.current();
    assert_eq!(released.classes(), FaultClass::ALL);
    assert_eq!(serde_json::to_string(&released).unwrap(), serde_json::to_string(&current).unwrap());
    assert_eq!(released.left_out(), current.left_out());
    for (old, new) in released.steps.iter().map(|step| &step.fault).zip(current.faults()) {
        assert_eq!(json!(old.class()), new.class().name());
        assert_eq!((old.kind(), old.nodes()), (new.kind().as_str(), new.nodes()));
        assert_eq!(old.needs_copies(), new.needs_copies());
    }
    assert_eq!(Schedule::of(current), released);
    assert!("command:mine".parse::<FaultSpec>().is_err() && FaultClass::named("drill").is_none());
}
