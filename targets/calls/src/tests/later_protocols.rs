//! Conversations of MySQL, MongoDB, AMQP and gRPC.

use super::*;

fn packets(first: u8, bodies: &[&[u8]]) -> Vec<u8> {
    let framed = |(number, body): (u8, &&[u8])| [&[body.len() as u8, 0, 0, number], *body].concat();
    (first..).zip(bodies).flat_map(framed).collect()
}

pub(super) fn mysql() -> Conversation {
    const COLUMN: &[u8] = b"\x03def";
    const EOF: &[u8] = b"\xfe\0\0\x02\0";
    const OK: &[u8] = b"\0\0\0\x02\0\0\0";
    vec![
        (Callee, packets(0, &[b"\x0a8.4.0\0salt"])),
        (Caller, packets(1, &[b"\x05\x82\0\0root\0hunter2"])),
        (Callee, packets(2, &[OK])),
        (Caller, packets(0, &[b"\x0e"])),
        (Callee, packets(1, &[OK])),
        (Caller, packets(0, &[b"\x03\0\x01/* it's */ INSERT INTO `t` VALUES (\"hunter\", 'a\\' hunter')"])),
        (Callee, packets(1, &[b"\0\xfc\x08\x08\0\x02\0\0\0inserted"])),
        (Caller, packets(0, &[b"\x16SELECT a FROM t WHERE b = ?"])),
        (Callee, packets(1, &[b"\0\x07\0\0\0\x01\0\x01\0\0\0\0", COLUMN, EOF, COLUMN, EOF])),
        (Caller, packets(0, &[b"\x17\x07\0\0\0hunter"])),
        (Callee, packets(1, &[b"\x01", COLUMN, EOF, b"\0\0first row"])),
        (Callee, packets(5, &[b"\0\0last row", EOF])),
        (Caller, packets(0, &[b"\x03CALL pay(3)"])),
        (Callee, packets(1, &[b"\x01", COLUMN, b"\x07paying", b"\xfe\0\0\x0a\0\0\0"])),
        (Callee, packets(5, &[OK])),
        (Caller, packets(0, &[b"\x03COMMIT"])),
        (Callee, packets(1, &[b"\0\0\0\x02\0\0\0committed"])),
    ]
}

pub(super) fn mongodb() -> Conversation {
    let message = |id: u32, answers: u32, field: &str| {
        let header = [field.len() as u32 + 25, id, answers, 2013, 0].map(u32::to_le_bytes).concat();
        [&header, &[0, 9, 0, 0, 0][..], field.as_bytes()].concat()
    };
    vec![
        (Caller, message(1, 0, "\x10hello\0\x01\0\0\0")),
        (Callee, message(50, 1, "primary")),
        (Caller, message(2, 0, "\x02insert\0\x07\0\0\0orders\0hunter")),
        (Callee, message(51, 50, "still primary")),
        (Callee, message(52, 2, "inserted")),
        (Caller, message(3, 0, "\x02find\0\x07\0\0\0user42\0")),
        (Callee, message(53, 3, "found")),
    ]
}

pub(super) fn amqp() -> Conversation {
    let method = |class: u8, method: u8, fields: &[u8]| {
        [&[1, 0, 1, 0, 0, 0, fields.len() as u8 + 4, 0, class, 0, method], fields, &[0xce]].concat()
    };
    let heartbeat = vec![8, 0, 0, 0, 0, 0, 0, 0xce];
    vec![
        (Caller, b"AMQP\0\0\x09\x01".to_vec()),
        (Caller, method(20, 10, b"")),
        (Callee, method(20, 11, b"opened")),
        (Caller, [heartbeat.clone(), method(60, 40, b"unconfirmed"), method(85, 10, b"")].concat()),
        (Callee, method(85, 11, b"")),
        (Caller, [method(60, 40, b"one"), method(60, 40, b"two")].concat()),
        (Callee, heartbeat),
        (Callee, method(60, 80, b"\0\0\0\0\0\0\0\x02\x01both")),
        (Caller, method(60, 70, b"")),
        (Callee, method(60, 60, b"pushed")),
        (Callee, method(60, 71, b"fetched")),
        (Caller, method(60, 80, b"")),
    ]
}

pub(super) fn grpc() -> Conversation {
    let frame = |kind: u8, flags: u8, stream: u8, body: &[u8]| {
        [&[0, 0, body.len() as u8, kind, flags, 0, 0, 0, stream], body].concat()
    };
    let mut encoder = loona_hpack::Encoder::new();
    let mut head = |path: &'static str| {
        let fields = [(":method", "POST"), (":path", path), ("content-type", "application/grpc")];
        encoder.encode(fields.map(|(name, value)| (name.as_bytes(), value.as_bytes())))
    };
    vec![
        (Caller, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec()),
        (Caller, frame(1, 4, 1, &head("/shop.Billing/Watch"))),
        (Caller, [frame(1, 4, 3, &head("/shop.Billing/Charge")), frame(0, 1, 3, b"hunter")].concat()),
        (Callee, frame(6, 1, 0, b"pingping")),
        (Callee, [frame(1, 4, 3, b"head"), frame(0, 0, 1, b"event")].concat()),
        (Callee, frame(1, 5, 3, b"trailers")),
    ]
}

#[test]
fn a_point_holds_the_final_answer_of_the_call_that_it_means() {
    for (point, conversation, part) in [
        ("after:call", mysql(), "inserted"),
        ("after:call(SELECT a FROM `t` WHERE b = 5)", mysql(), "last row"),
        ("after:call(CALL pay)", mysql(), "paying"),
        ("after:call(COMMIT)", mysql(), "committed"),
        ("after:call", mongodb(), "inserted"),
        ("after:call(find user42)", mongodb(), "found"),
        ("before:call", amqp(), "unconfirmed"),
        ("before:call(basic.publish)#3", amqp(), "two"),
        ("after:call", amqp(), "both"),
        ("after:call(basic.get)", amqp(), "fetched"),
        ("after:call", grpc(), "trailers"),
        ("after:call(Charge)", grpc(), "trailers"),
    ] {
        let bytes = held(point, &conversation).unwrap_or_default();
        assert!(bytes.contains(part), "{point}: {bytes:?}");
    }
    assert_eq!(held("after:call(Watch)", &grpc()), None);
}

#[test]
fn numbered_points_still_count_exchanges() {
    assert!(held("after:call(exchange 3)", &mysql()).unwrap().contains("inserted"));
    assert!(held("after:call#2", &mongodb()).unwrap().contains("still primary"));
    assert!(held("before:call#1", &amqp()).unwrap().starts_with("AMQP"));
    assert!(held("after:call@reconnect", &grpc()).unwrap().contains("pingping"));
}
