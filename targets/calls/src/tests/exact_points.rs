//! Which call a point takes, and when its fault may strike.

use super::*;

fn of_text(turns: &[(Side, &str)]) -> Conversation {
    turns.iter().map(|(side, text)| (*side, text.as_bytes().to_vec())).collect()
}

#[test]
fn a_bare_point_passes_handshakes_unless_it_has_a_number() {
    assert!(held("before:call", &redis()).unwrap().contains("SET\r\n$3\r\nkey"));
    assert!(held("before:call", &postgres()).unwrap().starts_with('B'));
    assert!(held("before:call#1", &redis()).unwrap().contains("auth"));
}

#[test]
fn a_queued_command_is_answered_by_its_exec() {
    assert!(held("after:call(SET key)", &redis()).unwrap().starts_with("*2\r\n$-1"));
}

#[test]
fn an_answer_that_asks_again_leaves_the_point_set() {
    let script = vec![
        (Caller, commands(&["EVALSHA 0123456789 0"])),
        (Callee, b"-NOSCRIPT No matching script\r\n".to_vec()),
        (Caller, commands(&["EVAL return 0"])),
        (Callee, b":1\r\n".to_vec()),
    ];
    assert_eq!(held("after:call(EVALSHA)", &script).unwrap(), ":1\r\n");
    let redirect = of_text(&[
        (Caller, "POST /pay HTTP/1.1\r\n\r\n"),
        (Callee, "HTTP/1.1 307 Moved\r\nContent-Length: 0\r\n\r\n"),
        (Caller, "POST /pay/ HTTP/1.1\r\n\r\n"),
        (Callee, "HTTP/1.1 204 Paid\r\n\r\n"),
    ]);
    assert!(held("after:call(POST /pay)", &redirect).unwrap().contains("Paid"));
}

#[test]
fn one_point_counts_scripts_however_they_are_sent() {
    let scripts = vec![(Caller, commands(&["EVAL first 0", "GET key", "EVALSHA 0123456789 0"]))];
    assert!(held("before:call(EVAL*)#2", &scripts).unwrap().contains("0123456789"));
    assert_eq!(held("before:call(EVAL)#2", &scripts), None);
    // The digest of `first`.
    assert!(held("before:call(EVAL* e0996a37)", &scripts).unwrap().contains("GET"));
    assert!(!held("before:call(EVAL* 01234567)", &scripts).unwrap().contains("GET"));
}

#[test]
fn a_name_keeps_its_table_before_a_long_list_of_columns() {
    let statement = format!("insert into pay({}b) values (1)\0", "a_column,".repeat(20));
    let mut conversation = postgres();
    conversation.push((Caller, messages(&[('Q', &statement)])));
    assert!(names(Opening::Seen, &conversation).contains(&"insert into pay".to_owned()));
}

#[test]
fn interim_messages_pass() {
    let mut copy = postgres();
    copy.extend([
        (Caller, messages(&[('Q', "COPY t FROM STDIN\0")])),
        (Callee, messages(&[('G', ""), ('N', "notice")])),
        (Caller, messages(&[('d', "1"), ('c', "")])),
        (Callee, messages(&[('C', "COPY 1\0"), ('Z', "I")])),
    ]);
    assert!(held("after:call(COPY)", &copy).unwrap().contains("COPY 1"));
}

#[test]
fn the_head_of_a_stream_is_held_and_the_fault_waits_for_its_end() {
    for is_endless in [false, true] {
        let watch = Watch::default();
        armed(&watch, "after:call");
        let mut tap = Tap::new(&watch, ends(), Opening::Seen);
        tap.inspect(Caller, b"POST / HTTP/1.1\r\n\r\n");
        assert!(matches!(tap.inspect(Callee, b"HTTP/1.1 200 OK\r\n"), Verdict::Hold { from: 0, .. }));
        tap.inspect(Callee, b"Transfer-Encoding: chunked\r\n\r\n");
        assert!(watch.state().traps[&1].awaits_end_until.is_some());
        if is_endless {
            watch.state().traps.get_mut(&1).unwrap().awaits_end_until = Some(std::time::Instant::now());
        } else {
            tap.inspect(Callee, b"0\r\n\r\n");
        }
        assert_eq!(armed(&watch, "after:call").caught.unwrap().is_uncertain, is_endless);
    }
}

#[test]
fn a_test_can_take_the_answer_of_a_worker_that_waits_already() {
    for takes_waiting in [false, true] {
        let watch = Watch::default();
        let mut tap = Tap::new(&watch, ends(), Opening::Seen);
        tap.inspect(Caller, &commands(&["BLPOP jobs 0"]));
        let trap = Trap::new("after:call(BLPOP)".parse().unwrap(), [ends()].into());
        watch.perform(&Order::Arm(1, Trap { takes_waiting, ..trap }));
        assert_eq!(matches!(tap.inspect(Callee, b"+job\r\n"), Verdict::Hold { .. }), takes_waiting);
    }
}

#[test]
fn a_point_matches_the_text_that_the_user_wrote() {
    let mut sql = postgres();
    sql.push((Caller, messages(&[('Q', "INSERT INTO \"public\".\"shop_order\"(n, m) VALUES ('a', $1)\0")])));
    let route = requests(["/v1/payments/capture/42?x=1".to_owned()]);
    for (name, conversation, is_meant) in [
        ("insert into shop_order", &sql, true),
        ("INSERT INTO \"shop_order\" (n,m) VALUES (%s, 7);", &sql, true),
        ("INSERT INTO shop_order (n,m) VALUES ('b'", &sql, false),
        ("INSERT INTO shop", &sql, false),
        ("GET /v1/payments/capture/42", &route, true),
        ("GET /v1/payments/capture/{id}", &route, true),
        ("GET /v1/payments/*/*", &route, true),
        ("GET /v1/payments/refund/42", &route, false),
        ("FCALL charge_v2", &vec![(Caller, commands(&["FCALL charge_v2 0"]))], true),
    ] {
        assert_eq!(held(&format!("before:call({name})"), conversation).is_some(), is_meant, "{name}");
    }
}
