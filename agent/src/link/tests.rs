use super::*;

fn search(servers: u16) -> LeaderSearch {
    let servers = (1..=servers)
        .map(|port| Address::new("127.0.0.1", port))
        .collect();
    LeaderSearch::new(servers, Security::Plain)
}

fn not_leader(leader: &str) -> tonic::Status {
    let refusal = v1::Refusal {
        kind: v1::refusal::Kind::NotLeader.into(),
        leader: leader.into(),
        ..Default::default()
    };
    tonic::Status::with_details(
        tonic::Code::FailedPrecondition,
        "not leader",
        refusal.encode_to_vec().into(),
    )
}

#[test]
fn hints_are_followed_but_not_for_ever() {
    let mut search = search(3);
    let first = search.next();
    search.refused(&first, &not_leader("127.0.0.1:3"));
    let hinted = search.next();
    assert_eq!(hinted.port(), 3);
    search.refused(&hinted, &not_leader("127.0.0.1:1"));
    let again = search.next();
    assert_eq!(again.port(), 1);
    search.refused(&again, &not_leader("127.0.0.1:3"));
    assert_eq!(search.next().port(), 2, "two that name each other are left");
    search.refused(&first, &not_leader("127.0.0.1:1"));
    assert_eq!(
        search.next().port(),
        3,
        "a server that names itself is not believed"
    );
    search.refused(&first, &not_leader("10.0.0.1:9"));
    assert_eq!(search.next().port(), 1);
}

#[test]
fn another_server_is_asked_to_relay_only_past_a_leader_that_was_named_and_not_reached() {
    let mut search = search(3);
    let first = search.next();
    assert_eq!(search.relay_past(&first), None, "no leader was named yet");
    search.refused(&first, &not_leader("127.0.0.1:3"));
    let leader = search.next();
    assert_eq!(
        search.relay_past(&leader),
        None,
        "the leader itself relays nothing"
    );
    // The leader was unreachable. The search goes back to the server that named it, and then on to the others.
    assert_eq!(search.next(), first);
    assert_eq!(search.relay_past(&first), Some(leader.clone()));
    let second = search.next();
    assert_eq!((second.port(), search.relay_past(&second)), (2, Some(leader)));
    assert_eq!(search.named, "127.0.0.1:3", "as it was given");
    // The second server refuses and names another leader, which answers.
    search.refused(&second, &not_leader("127.0.0.1:1"));
    let other = search.next();
    assert_eq!((other.port(), search.relay_past(&other)), (1, None));
    search.reached(&other);
    assert_eq!(search.relay_past(&second), None);
}

#[test]
fn agents_that_lose_their_leader_spread_over_the_other_servers() {
    let next = |_| {
        let mut search = search(3);
        search.lost(&Address::new("127.0.0.1", 2));
        search.next().port()
    };
    let ports: std::collections::BTreeSet<u16> = (0..100).map(next).collect();
    assert_eq!(ports, [1, 3].into());
}

#[test]
fn the_leader_is_tried_again_less_and_less_often_while_it_takes_no_stream() {
    let mut search = search(3);
    let leader = Address::new("127.0.0.1", 3);
    for _ in 0..20 {
        search.try_direct(leader.clone());
        assert_eq!(search.next(), leader);
    }
    assert_eq!(search.direct_after, MAX_DIRECT_AFTER);
    search.reached(&leader);
    assert_eq!(search.direct_after, DIRECT_AFTER);
}

#[test]
fn the_rate_of_attempts_is_bounded_and_a_round_of_three_takes_less_than_a_second() {
    let mut search = search(3);
    for failures in [0, 1, 10, 1000, u32::MAX] {
        search.failures = failures;
        for _ in 0..100 {
            let spacing = search.backoff();
            assert!(spacing >= ATTEMPT_SPACING.mul_f64(0.7), "{spacing:?}");
            assert!(spacing * 3 < Duration::from_secs(1), "{spacing:?}");
        }
    }
}
