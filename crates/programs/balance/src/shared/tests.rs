use super::*;
use crate::cluster::Claim;
use crate::config;
use crate::registry::Registration;
use std::sync::Mutex;

/// A cluster that is a map, and can be out of reach.
#[derive(Default)]
struct Table(Mutex<(BTreeMap<String, String>, bool)>);

impl Table {
    fn with<T>(&self, act: impl FnOnce(&mut BTreeMap<String, String>) -> T) -> Result<T, String> {
        let mut inside = self.0.lock().expect("no panic");
        if inside.1 { Err("out of reach".to_owned()) } else { Ok(act(&mut inside.0)) }
    }
}

impl Cluster for Table {
    fn read(&self, _: &str) -> Result<BTreeMap<String, String>, String> {
        self.with(|texts| texts.clone())
    }

    fn put(&self, _: &str, name: &str, text: &str) -> Result<(), String> {
        self.with(|texts| drop(texts.insert(name.to_owned(), text.to_owned())))
    }

    fn remove(&self, _: &str, name: &str, was: Option<&str>) -> Result<(), String> {
        self.with(|texts| {
            if was.is_none_or(|was| texts.get(name).is_some_and(|text| text == was)) {
                texts.remove(name);
            }
        })
    }

    fn claim(&self, _: &str, _: Duration) -> Box<dyn Claim> {
        unreachable!("no address here")
    }
}

/// Two balancers at one table, each with the service `web` and its server `fixed:1`.
fn two() -> (Arc<Table>, [(Arc<Registry>, Sharing); 2]) {
    let table = Arc::new(Table::default());
    let cluster: Arc<dyn Cluster> = Arc::<Table>::clone(&table);
    let sides = [(), ()].map(|()| {
        let registry = Arc::new(Registry::default());
        let config = config::Config::parse("[service.web]\nservers = [\"fixed:1\"]");
        registry.define(&config.expect("a configuration").service);
        registry.share(true);
        let sharing = Sharing::new(&registry, &cluster, "test");
        (registry, sharing)
    });
    (table, sides)
}

fn register(registry: &Registry, address: &str, lease_ms: u64) {
    let (server, lease) = (config::Server::at(address), Some(Duration::from_millis(lease_ms)));
    registry.register("web", Registration { server, lease, ttl: None, instance: None });
}

fn rounds(sides: &mut [(Arc<Registry>, Sharing); 2]) {
    for _ in 0..2 {
        sides.iter_mut().for_each(|(_, sharing)| sharing.round().expect("it is in reach"));
    }
}

/// Each server's id, with a star if it is drained.
fn seen(registry: &Registry) -> Vec<String> {
    let views = registry.service("web").expect("configured").view();
    let star = |drained| if drained { "*" } else { "" };
    views.iter().map(|view| format!("{}{}", view.server.about.id, star(view.drained))).collect()
}

#[test]
fn what_one_is_told_the_other_knows() {
    let (_, mut sides) = two();
    register(&sides[0].0, "a:1", 30_000);
    rounds(&mut sides);
    assert_eq!(seen(&sides[1].0), ["fixed:1", "a:1"]);
    // Drained at the other, also when its server calls again at the first.
    let web = sides[1].0.service("web").expect("configured");
    assert!(web.drain("a:1", true) && web.drain("fixed:1", true));
    register(&sides[0].0, "a:1", 30_000);
    rounds(&mut sides);
    assert_eq!(seen(&sides[0].0), ["fixed:1*", "a:1*"]);
    assert_eq!(seen(&sides[1].0), ["fixed:1*", "a:1*"]);
    let first = sides[0].0.service("web").expect("configured");
    assert!(first.drain("fixed:1", false) && first.remove("a:1"));
    rounds(&mut sides);
    assert_eq!(seen(&sides[0].0), ["fixed:1"]);
    assert_eq!(seen(&sides[1].0), ["fixed:1"]);
}

#[test]
fn a_server_that_nobody_hears_of_is_forgotten_by_all_but_not_while_nobody_can_hear() {
    let (table, mut sides) = two();
    register(&sides[0].0, "a:1", 100);
    rounds(&mut sides);
    assert_eq!(seen(&sides[1].0), ["fixed:1", "a:1"]);
    let long_ago = Instant::now() - Duration::from_secs(60);
    let age = |sharing: &mut Sharing, read_at| {
        sharing.known.values_mut().for_each(|known| known.since = long_ago);
        sharing.read_at = read_at;
    };
    table.0.lock().expect("no panic").1 = true;
    assert!(sides[1].1.round().is_err());
    age(&mut sides[1].1, long_ago);
    table.0.lock().expect("no panic").1 = false;
    sides[1].1.round().expect("it is in reach");
    assert_eq!(seen(&sides[1].0), ["fixed:1", "a:1"], "a minute without the cluster");
    age(&mut sides[1].1, Instant::now());
    rounds(&mut sides);
    assert_eq!(seen(&sides[1].0), ["fixed:1"], "a minute without its server");
    assert!(table.0.lock().expect("no panic").0.is_empty());
}

#[test]
fn what_was_told_while_the_cluster_was_away_is_told_later() {
    let (table, mut sides) = two();
    table.0.lock().expect("no panic").1 = true;
    register(&sides[0].0, "a:1", 30_000);
    assert!(sides[0].1.round().is_err());
    table.0.lock().expect("no panic").1 = false;
    rounds(&mut sides);
    assert_eq!(seen(&sides[1].0), ["fixed:1", "a:1"]);
}
