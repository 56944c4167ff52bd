//! The example of `docs/guide/transactions.md`, which this begins with.

use client as underpin_client;

// The guide has this word for word.
use underpin_client::{Cluster, Error, Range};

async fn take(cluster: &Cluster, worker: &str) -> Result<bool, Error> {
    cluster
        .transact(|mut transaction| async move {
            for (job, state) in transaction.range(&Range::prefix("job:")).await? {
                if state == "ready" {
                    transaction.set(job, worker);
                    return Ok(true);
                }
            }
            Ok(false)
        })
        .await
}
// So far.

use crate::sdk::block_on;
use std::thread;
use underpin_client::{Client, Command, Options};
use underpin_e2e::cluster::Dev;

/// The same without `async`.
fn take_blocking(client: &mut Client, worker: &str) -> Result<bool, Error> {
    client.transact(|transaction| {
        let jobs = transaction.range("job:")?;
        let Some((job, _)) = jobs.iter().find(|(_, state)| state == "ready") else {
            return Ok(false);
        };
        transaction.write(Command::write(["SET"]).word(job).word(worker));
        Ok(true)
    })
}

#[test]
fn the_guides_workers_take_every_job_once() {
    let code = include_str!("transactions.rs");
    let code =
        code.split("word for word.\n").nth(1).and_then(|rest| rest.split("// So far.").next());
    let page = include_str!("../../../docs/guide/transactions.md");
    assert!(page.contains(code.expect("it lies between the two")), "the guide has another example");

    let dev = Dev::start();
    let options = || Options::new(dev.addresses().iter().map(ToString::to_string));
    let mut client = Client::new(options());
    for job in 0..12 {
        client.call(&Command::write(["SET", &format!("job:{job}"), "ready"])).unwrap();
    }
    let work = |number: usize| {
        let (mut client, cluster) = (Client::new(options()), client::connect(options()));
        let (worker, mut taken) = (format!("worker-{number}"), 0);
        thread::spawn(move || {
            match number % 2 {
                0 => {
                    while take_blocking(&mut client, &worker).unwrap() {
                        taken += 1;
                    }
                }
                _ => block_on(async {
                    while take(&cluster, &worker).await.unwrap() {
                        taken += 1;
                    }
                }),
            }
            (worker, taken)
        })
    };
    let workers: Vec<_> = (0..4).map(work).collect();
    let taken: Vec<(String, usize)> = workers.into_iter().map(|it| it.join().unwrap()).collect();
    assert_eq!(taken.iter().map(|(_, count)| count).sum::<usize>(), 12, "{taken:?}");
    let jobs = client.transact(|transaction| transaction.range("job:")).unwrap();
    for (worker, count) in taken {
        assert_eq!(jobs.iter().filter(|(_, state)| *state == worker).count(), count, "{jobs:?}");
    }
}
