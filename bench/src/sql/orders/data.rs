//! The rows that are there before the load. Every subject gets the same ones.

use crate::op::Random;
use crate::sql::client::{execute, insert};
use mysql::Conn;
use std::io;

/// The districts of a warehouse.
pub const DISTRICTS: u64 = 10;
const DATE: &str = "'2020-01-01 12:00:00'";

/// How much data there is.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// How many warehouses there are.
    pub warehouses: u64,
    /// The items, all of which each warehouse has in stock.
    pub items: u64,
    /// The customers of a district. Each begins with one order and one payment of 10.
    pub customers: u64,
}

impl Size {
    /// Warehouses with so many percent of the rows of TPC-C's.
    pub fn new(warehouses: u64, percent: u64) -> Size {
        Size { warehouses, items: 1_000 * percent, customers: 30 * percent }
    }

    /// How many last names the customers of a district have among them.
    pub fn names(self) -> u64 {
        self.customers / 3
    }

    /// The customers of all districts.
    pub fn all_customers(self) -> u64 {
        self.warehouses * DISTRICTS * self.customers
    }
}

/// A number from 1 to `count`, of which some are drawn far more often than others. Like TPC-C, it
/// joins the bits of two uniform numbers, of which the first is at most `mask`.
pub fn skewed(random: &mut Random, mask: u64, count: u64) -> u64 {
    (random.between(0, mask) | random.between(1, count)) % count + 1
}

/// The last name with a number.
pub fn last_name(number: u64) -> String {
    format!("Family {number}")
}

/// An amount as a literal.
pub fn money(cents: u64) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}

/// Creates and fills the tables.
pub fn load(conn: &mut Conn, size: Size) -> io::Result<()> {
    include_str!("tables.sql").split_terminator(";\n").try_for_each(|it| execute(conn, it))?;
    let random = &mut Random::new(1);
    let item = |id| {
        let price = money(random.between(100, 10_000));
        format!("{id}, {}, {price}, {}", text(random, 14, 24), text(random, 26, 50))
    };
    insert(conn, "items", (1..=size.items).map(item))?;
    for warehouse in 1..=size.warehouses {
        let row = format!("{warehouse}, {}, {}", site(random), 10 * DISTRICTS * size.customers);
        execute(conn, &format!("INSERT INTO warehouses VALUES ({row})"))?;
        let stock = |item| {
            let (labels, notes) = (text(random, 240, 240), text(random, 26, 50));
            format!("{warehouse}, {item}, {}, 0, 0, 0, {labels}, {notes}", random.between(10, 100))
        };
        insert(conn, "stock", (1..=size.items).map(stock))?;
        for district in 1..=DISTRICTS {
            let key = format!("{warehouse}, {district}");
            let (paid, next_order) = (10 * size.customers, size.customers + 1);
            let row = format!("{key}, {}, {paid}, {next_order}", site(random));
            execute(conn, &format!("INSERT INTO districts VALUES ({row})"))?;
            load_customers(conn, size, &key, random)?;
            load_orders(conn, size, warehouse, &key, random)?;
        }
    }
    let tables = "warehouses, districts, customers, payments, orders, new_orders, order_lines";
    execute(conn, &format!("ANALYZE TABLE {tables}, items, stock"))
}

/// `key` is that of their district.
fn load_customers(conn: &mut Conn, size: Size, key: &str, random: &mut Random) -> io::Result<()> {
    let customer = |id| {
        let name = if id <= size.names() { id } else { skewed(random, 255, size.names()) };
        format!(
            "{key}, {id}, {}, '{}', {}, {}, 0.{:04}, -10, 10, 1, 0, {}",
            text(random, 8, 16),
            last_name(name),
            text(random, 57, 87),
            random.percent(10),
            random.between(0, 5_000),
            text(random, 300, 500),
        )
    };
    insert(conn, "customers", (1..=size.customers).map(customer))?;
    let payment = |id| format!("NULL, {key}, {key}, {id}, {DATE}, 10, {}", text(random, 12, 24));
    insert(conn, "payments", (1..=size.customers).map(payment))
}

/// The first 70 % of the orders have been delivered, and cost nothing.
fn load_orders(
    conn: &mut Conn,
    size: Size,
    warehouse: u64,
    key: &str,
    random: &mut Random,
) -> io::Result<()> {
    let (mut orders, mut lines, delivered) = (Vec::new(), Vec::new(), size.customers * 7 / 10);
    let mut customers = Vec::from_iter(1..=size.customers);
    for id in 1..=size.customers {
        let customer = customers.swap_remove(random.below(customers.len() as u64) as usize);
        let (count, is_new) = (random.between(5, 15), id > delivered);
        let carrier = if is_new { "NULL".into() } else { random.between(1, 10).to_string() };
        orders.push(format!("{key}, {id}, {customer}, {DATE}, {carrier}, {count}, TRUE"));
        for number in 1..=count {
            let (date, cents) =
                if is_new { ("NULL", random.between(1, 999_999)) } else { (DATE, 0) };
            let (item, label) = (random.between(1, size.items), text(random, 24, 24));
            let rest = format!("{item}, {warehouse}, {date}, 5, {}, {label}", money(cents));
            lines.push(format!("{key}, {id}, {number}, {rest}"));
        }
    }
    insert(conn, "orders", orders.into_iter())?;
    insert(conn, "order_lines", lines.into_iter())?;
    insert(conn, "new_orders", (delivered + 1..=size.customers).map(|id| format!("{key}, {id}")))
}

/// The name, address and tax of a warehouse or a district.
fn site(random: &mut Random) -> String {
    let (name, address) = (text(random, 6, 10), text(random, 41, 71));
    format!("{name}, {address}, 0.{:04}", random.between(0, 2_000))
}

/// A literal of random letters.
fn text(random: &mut Random, shortest: u64, longest: u64) -> String {
    let length = random.between(shortest, longest);
    let letters = (0..length).map(|_| char::from(b'a' + random.below(26) as u8));
    format!("'{}'", String::from_iter(letters))
}
