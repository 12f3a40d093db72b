//! What every shuffle must keep, whatever its policy draws.

use super::*;

const SERVERS: usize = 3;

type Fate = Result<u64, &'static str>;

fn settings(may: &[Deed]) -> Shuffle {
    Shuffle {
        failover_ms: 100,
        may: may.to_vec(),
        latency_us: 5000,
        draws: true,
        themes: true,
        quorums: true,
        ..Shuffle::default()
    }
}

/// Lets the servers send in turn. Returns the fate of each message with its link, and the moves.
fn perform(settings: &Shuffle, seed: u64) -> (Vec<(usize, Fate)>, Vec<Move>) {
    let mut shuffler = Shuffler::new(settings, seed, SERVERS, 0);
    let mut fates = Vec::new();
    for step in 0..600 {
        let now = step as u64 * 3000;
        let server = step % SERVERS;
        let name = shuffler.name(["ask", "reply"][step % 2]);
        shuffler.expire(now);
        shuffler.note_cause(Cause::Message((server + 2) % SERVERS, name));
        shuffler.note_effect(Effect::Sends(name));
        (1..SERVERS).for_each(|distance| shuffler.note_addressee((server + distance) % SERVERS, name));
        if step % 7 == 0 {
            shuffler.note_effect(Effect::Commits);
        }
        shuffler.end_step(now, server);
        fates.push((server, shuffler.route(server, (server + 1) % SERVERS, name, now)));
    }
    (fates, shuffler.finish().moves.into_iter().map(|(_, made)| made).collect())
}

#[test]
fn it_makes_every_allowed_move_and_no_other() {
    for (_, deed) in Deed::NAMED {
        let moves = Vec::from_iter((0..20).flat_map(|seed| perform(&settings(&[deed]), seed).1));
        assert!(!moves.is_empty(), "{deed:?}");
        assert!(moves.iter().all(|made| made.does == deed), "{deed:?}");
    }
}

#[test]
fn a_link_keeps_its_order_and_its_connection_unless_the_target_allows_more() {
    let is_ordered = |may: &[Deed], seed| {
        let (fates, _) = perform(&Shuffle { latency_us: 100_000, ..settings(may) }, seed);
        fates.iter().filter(|(link, _)| *link == 0).filter_map(|(_, fate)| fate.ok()).is_sorted()
    };
    for seed in 0..20 {
        assert!(is_ordered(&[Deed::Hold, Deed::Cut], seed));
        assert!(!is_ordered(&[Deed::Hold, Deed::Reorder], seed));
        let (fates, moves) = perform(&settings(&[Deed::Hold, Deed::Cut]), seed);
        assert!(fates.iter().all(|(_, fate)| *fate != Err("loss")));
        assert!(moves.iter().all(|made| made.only.is_none()));
        assert!(moves.iter().all(|made| made.does != Deed::Cut || made.way == Way::Both));
    }
}

#[test]
fn written_moves_repeat_the_drawn_ones() {
    let drawn = settings(&Deed::NAMED.map(|(_, deed)| deed));
    for seed in 0..20 {
        let first = perform(&drawn, seed);
        let written = Shuffle { draws: false, moves: first.1.clone(), ..drawn.clone() };
        let stored = serde_json::from_str(&serde_json::to_string(&written).unwrap()).unwrap();
        assert_eq!(perform(&stored, seed), first);
    }
}

#[test]
fn a_deed_has_the_same_name_in_flags_and_in_schedules() {
    for (name, deed) in Deed::NAMED {
        assert_eq!(deed.name(), name);
        assert_eq!(serde_json::json!(deed), name);
    }
}

#[test]
fn stored_schedules_of_earlier_releases_draw_the_moves_that_they_had() {
    let digest = |themes| {
        let stored = Shuffle { themes, quorums: false, ..settings(&Deed::NAMED.map(|(_, deed)| deed)) };
        let moves = Vec::from_iter((0..20).map(|seed| perform(&stored, seed).1));
        crate::simulator::stream::Digest::of(format!("{moves:?}"))
    };
    assert_eq!([digest(false), digest(true)], [0xebb0_362e_2b52_21db, 0x5ae9_9aa8_612f_1cbe]);
}

#[test]
fn a_relay_cuts_off_another_minority_each_time_and_a_thinned_broadcast_reaches_a_peer() {
    let runs = |may: &[Deed]| Vec::from_iter((0..40).map(|seed| perform(&settings(may), seed).1));
    let is_relay = |moves: &Vec<Move>| {
        let has_minorities = moves.iter().all(|made| made.alone && made.nodes.len() == 1);
        let moves_on = |pair: &[Move]| pair[0].for_us == 1 || pair[0].nodes != pair[1].nodes;
        moves.len() > 5 && has_minorities && moves.windows(2).all(moves_on)
    };
    assert!(runs(&[Deed::Cut]).iter().any(is_relay));
    let is_thinned = |moves: &Vec<Move>| {
        let is_one_message = |made: &&Move| made.for_us == 1 && made.way == Way::Out && made.peers.len() == 1;
        moves.iter().filter(is_one_message).count() > 250
    };
    assert!(runs(&[Deed::Lose]).iter().any(is_thinned));
}
