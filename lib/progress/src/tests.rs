use std::assert_matches;

use bytes::Bytes;
use http_body::Body as _;
use http_body_util::{BodyExt as _, Full};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use tokio::time::interval;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(3);

/// Takes one step each second, the first one at once.
async fn each_second(steps: u32, mut step: impl AsyncFnMut()) {
    let mut clock = interval(SECOND);
    for _ in 0..steps {
        clock.tick().await;
        step().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_has_time_while_it_moves_and_ends_one_limit_after_it_stops() {
    let (progress, begun) = (Progress::default(), Instant::now());
    let transfer = async {
        each_second(101, async || progress.moved(STEP_BYTES)).await;
        std::future::pending::<()>().await;
    };
    assert_eq!(progress.watch(LIMIT, transfer).await, Err(Silence(LIMIT)));
    assert_eq!(begun.elapsed(), 100 * SECOND + LIMIT);
}

#[tokio::test(start_paused = true)]
async fn dripping_is_silence() {
    let progress = Progress::default();
    let transfer = each_second(100, async || progress.moved(1));
    assert_eq!(progress.watch(LIMIT, transfer).await, Err(Silence(LIMIT)));
}

#[tokio::test(start_paused = true)]
async fn a_body_that_is_taken_slowly_comes_whole() {
    let content = Bytes::from_iter((0..10 * STEP_BYTES + 1).map(|at| at as u8));
    let (progress, mut taken) = (Progress::default(), Vec::new());
    let mut body = progress.body(Full::new(content.clone()));
    let transfer = each_second(11, async || {
        assert_eq!(
            body.size_hint().exact(),
            Some((content.len() - taken.len()) as u64)
        );
        taken.extend(body.frame().await.unwrap().unwrap().into_data().unwrap());
    });
    assert_eq!(progress.watch(LIMIT, transfer).await, Ok(()));
    assert!(taken == content && body.is_end_stream());
}

#[tokio::test(start_paused = true)]
async fn writes_count_only_if_the_other_end_takes_them() {
    let (progress, (near, mut far)) = (Progress::default(), duplex(100));
    let mut near = progress.connection(near);
    let into_the_buffer = each_second(10, async || near.write_all(&[0; 10]).await.unwrap());
    assert!(progress.watch(LIMIT, into_the_buffer).await.is_err());

    let taken = each_second(10, async || {
        assert_eq!(far.read_exact(&mut [0; 100]).await.unwrap(), 100);
    });
    let (written, ()) = tokio::join!(progress.watch(LIMIT, near.write_all(&[0; 1000])), taken);
    assert_matches!(written, Ok(Ok(())));
}

#[tokio::test(start_paused = true)]
async fn all_that_arrives_counts_but_pings() {
    for (bytes, counts) in [(13, true), (17, false)] {
        let (progress, (near, mut far)) = (Progress::default(), duplex(100));
        let mut near = progress.connection(near);
        let transfer = each_second(10, async || {
            far.write_all(&vec![0; bytes]).await.unwrap();
            assert_eq!(near.read(&mut [0; 100]).await.unwrap(), bytes);
        });
        assert_eq!(progress.watch(LIMIT, transfer).await.is_ok(), counts);
    }
}
