//! One client, and the five transactions that it sends.

use super::data::{DISTRICTS, Size, last_name, money, skewed};
use crate::op::Random;
use mysql::prelude::{FromRow, Queryable};
use mysql::{Conn, Error, Result};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The errors after which a transaction is tried again: a deadlock or a failed certification, a
/// lock wait timeout, and MariaDB's error for a row that has changed since the snapshot.
const CONFLICTS: [u16; 3] = [1213, 1205, 1020];

/// What all clients of a subject have been told.
#[derive(Default)]
pub struct Counts {
    /// Transactions that have ended as intended.
    pub transactions: AtomicU64,
    /// Attempts that met a conflict.
    pub retries: AtomicU64,
    /// Orders that were placed.
    pub orders: AtomicU64,
    /// Payments that were made.
    pub payments: AtomicU64,
    /// Orders that were delivered.
    pub deliveries: AtomicU64,
}

/// A connection that works for one warehouse.
pub struct Terminal {
    /// Its connection.
    pub conn: Conn,
    /// Draws the transactions and their inputs.
    pub random: Random,
    /// Its warehouse.
    pub warehouse: u64,
    /// How much data there is.
    pub size: Size,
}

/// What a transaction has done.
enum Outcome {
    Ordered,
    UnknownItem,
    Paid,
    Delivered(u64),
    Read,
}

impl Terminal {
    /// Runs the next transaction of the mix. After a conflict it tries again with the same inputs.
    pub fn run_next(&mut self, counts: &Counts) -> io::Result<()> {
        let inputs = self.random.clone();
        let outcome = loop {
            match self.attempt() {
                Err(Error::MySqlError(error)) if CONFLICTS.contains(&error.code) => {
                    counts.retries.fetch_add(1, Relaxed);
                    self.random = inputs.clone();
                    self.roll_back().map_err(io::Error::other)?;
                }
                result => break result.map_err(io::Error::other)?,
            }
        };
        match outcome {
            Outcome::Ordered => _ = counts.orders.fetch_add(1, Relaxed),
            Outcome::Paid => _ = counts.payments.fetch_add(1, Relaxed),
            Outcome::Delivered(orders) => _ = counts.deliveries.fetch_add(orders, Relaxed),
            Outcome::UnknownItem | Outcome::Read => {}
        }
        counts.transactions.fetch_add(1, Relaxed);
        Ok(())
    }

    fn attempt(&mut self) -> Result<Outcome> {
        self.send("BEGIN")?;
        let district = self.random.between(1, DISTRICTS);
        let outcome = match self.random.below(100) {
            0..45 => self.new_order(district)?,
            45..88 => self.payment(district)?,
            88..92 => self.order_status(district)?,
            92..96 => self.delivery()?,
            _ => self.stock_level(district)?,
        };
        match outcome {
            Outcome::UnknownItem => self.roll_back()?,
            _ => self.send("COMMIT")?,
        }
        Ok(outcome)
    }

    /// Galera may report to a ROLLBACK that it has aborted the transaction already.
    fn roll_back(&mut self) -> Result<()> {
        match self.send("ROLLBACK") {
            Err(Error::MySqlError(error)) if CONFLICTS.contains(&error.code) => Ok(()),
            result => result,
        }
    }

    /// One order in a hundred ends with an unknown item, and one line in a hundred is supplied by
    /// another warehouse.
    fn new_order(&mut self, district: u64) -> Result<Outcome> {
        let Terminal { warehouse, size, .. } = *self;
        let customer = skewed(&mut self.random, 1_023, size.customers);
        let count = self.random.between(5, 15);
        let line = |_| (self.some_warehouse(1), skewed(&mut self.random, 8_191, size.items));
        let mut lines = Vec::from_iter((0..count).map(line));
        // Orders that lock their stock in one order do not deadlock.
        lines.sort_unstable();
        if self.random.percent(1) {
            lines[count as usize - 1].1 = size.items + 1;
        }
        self.one::<mysql::Row>(&format!(
            "SELECT c.discount, c.last_name, c.has_bad_credit, w.tax FROM customers c \
             JOIN warehouses w ON w.id = c.warehouse \
             WHERE c.warehouse = {warehouse} AND c.district = {district} AND c.id = {customer}"
        ))?;
        let own = format!("warehouse = {warehouse} AND id = {district}");
        let (id, _tax): (u64, String) =
            self.one(&format!("SELECT next_order, tax FROM districts WHERE {own} FOR UPDATE"))?;
        self.send(&format!("UPDATE districts SET next_order = {} WHERE {own}", id + 1))?;
        let key = format!("{warehouse}, {district}, {id}");
        let is_local = lines.iter().all(|(supplier, _)| *supplier == warehouse);
        self.send(&format!(
            "INSERT INTO orders VALUES ({key}, {customer}, NOW(), NULL, {count}, {is_local})"
        ))?;
        self.send(&format!("INSERT INTO new_orders VALUES ({key})"))?;
        for (number, (supplier, item)) in (1..).zip(lines) {
            let query = format!("SELECT price, name, notes FROM items WHERE id = {item}");
            let found: Option<(String, String, String)> = self.first(&query)?;
            let Some((price, ..)) = found else { return Ok(Outcome::UnknownItem) };
            let quantity = self.random.between(1, 10);
            let label = self.take_stock(supplier, item, quantity, district)?;
            self.send(&format!(
                "INSERT INTO order_lines VALUES ({key}, {number}, {item}, {supplier}, NULL, \
                 {quantity}, {quantity} * {price}, '{label}')"
            ))?;
        }
        Ok(Outcome::Ordered)
    }

    /// Refills a stock that runs low, and returns the item's label for the district.
    fn take_stock(&mut self, from: u64, item: u64, count: u64, district: u64) -> Result<String> {
        let row = format!("warehouse = {from} AND item = {item}");
        let (held, label, _notes): (u64, String, String) = self.one(&format!(
            "SELECT quantity, SUBSTRING(labels, {}, 24), notes FROM stock WHERE {row} FOR UPDATE",
            24 * district - 23
        ))?;
        let left = if held >= count + 10 { held - count } else { held + 91 - count };
        self.send(&format!(
            "UPDATE stock SET quantity = {left}, sold = sold + {count}, orders = orders + 1, \
             remote_orders = remote_orders + {} WHERE {row}",
            u8::from(from != self.warehouse)
        ))?;
        Ok(label)
    }

    /// 15 payments in a hundred are made by a customer of another warehouse.
    fn payment(&mut self, district: u64) -> Result<Outcome> {
        let (warehouse, amount) = (self.warehouse, money(self.random.between(100, 500_000)));
        let mut names = Vec::new();
        for (table, row) in [
            ("warehouses", format!("id = {warehouse}")),
            ("districts", format!("warehouse = {warehouse} AND id = {district}")),
        ] {
            self.send(&format!("UPDATE {table} SET paid = paid + {amount} WHERE {row}"))?;
            let (name, _address): (String, String) =
                self.one(&format!("SELECT name, address FROM {table} WHERE {row}"))?;
            names.push(name);
        }
        let home = self.some_warehouse(15);
        let area = if home == warehouse { district } else { self.random.between(1, DISTRICTS) };
        let customer = self.some_customer(home, area)?;
        let row = format!("warehouse = {home} AND district = {area} AND id = {customer}");
        let (has_bad_credit, ..): (bool, String, String, String) = self.one(&format!(
            "SELECT has_bad_credit, last_name, address, balance FROM customers WHERE {row} \
             FOR UPDATE"
        ))?;
        let keys = format!("{warehouse}, {district}, {home}, {area}, {customer}");
        let notes = match has_bad_credit {
            true => format!(", notes = LEFT(CONCAT('{keys}, {amount}; ', notes), 500)"),
            false => String::new(),
        };
        self.send(&format!(
            "UPDATE customers SET balance = balance - {amount}, paid = paid + {amount}, \
             payments = payments + 1{notes} WHERE {row}"
        ))?;
        let note = names.join(" ");
        self.send(&format!(
            "INSERT INTO payments VALUES (NULL, {keys}, NOW(), {amount}, '{note}')"
        ))?;
        Ok(Outcome::Paid)
    }

    fn order_status(&mut self, district: u64) -> Result<Outcome> {
        let customer = self.some_customer(self.warehouse, district)?;
        let place = format!("warehouse = {} AND district = {district}", self.warehouse);
        self.one::<mysql::Row>(&format!(
            "SELECT first_name, last_name, balance FROM customers WHERE {place} AND id = {customer}"
        ))?;
        let (id, ..): (u64, String, Option<u64>) = self.one(&format!(
            "SELECT id, placed, carrier FROM orders WHERE {place} AND customer = {customer} \
             ORDER BY id DESC LIMIT 1"
        ))?;
        self.one::<mysql::Row>(&format!(
            "SELECT item, supplier, quantity, amount, delivered FROM order_lines \
             WHERE {place} AND order_id = {id}"
        ))?;
        Ok(Outcome::Read)
    }

    /// Delivers the oldest new order of each district.
    fn delivery(&mut self) -> Result<Outcome> {
        let (carrier, mut delivered) = (self.random.between(1, 10), 0);
        for district in 1..=DISTRICTS {
            let place = format!("warehouse = {} AND district = {district}", self.warehouse);
            let oldest =
                format!("SELECT id FROM new_orders WHERE {place} ORDER BY id LIMIT 1 FOR UPDATE");
            let Some(id) = self.first::<u64>(&oldest)? else { continue };
            let (order, lines) =
                (format!("{place} AND id = {id}"), format!("{place} AND order_id = {id}"));
            self.send(&format!("DELETE FROM new_orders WHERE {order}"))?;
            // The order may be newer than the snapshot, so its rows are read after they are written.
            self.send(&format!("UPDATE orders SET carrier = {carrier} WHERE {order}"))?;
            self.send(&format!("UPDATE order_lines SET delivered = NOW() WHERE {lines}"))?;
            let customer: u64 = self.one(&format!("SELECT customer FROM orders WHERE {order}"))?;
            let amount: String =
                self.one(&format!("SELECT SUM(amount) FROM order_lines WHERE {lines}"))?;
            self.send(&format!(
                "UPDATE customers SET balance = balance + {amount}, deliveries = deliveries + 1 \
                 WHERE {place} AND id = {customer}"
            ))?;
            delivered += 1;
        }
        Ok(Outcome::Delivered(delivered))
    }

    /// Counts the items of the last twenty orders whose stock is low.
    fn stock_level(&mut self, district: u64) -> Result<Outcome> {
        let (warehouse, threshold) = (self.warehouse, self.random.between(10, 20));
        let next: u64 = self.one(&format!(
            "SELECT next_order FROM districts WHERE warehouse = {warehouse} AND id = {district}"
        ))?;
        self.one::<u64>(&format!(
            "SELECT COUNT(DISTINCT s.item) FROM order_lines l \
             JOIN stock s ON s.warehouse = l.warehouse AND s.item = l.item \
             WHERE l.warehouse = {warehouse} AND l.district = {district} \
             AND l.order_id >= {} AND l.order_id < {next} AND s.quantity < {threshold}",
            next - 20
        ))?;
        Ok(Outcome::Read)
    }

    /// Six customers in ten are found by their last name, as the middle one of those who have it.
    fn some_customer(&mut self, warehouse: u64, district: u64) -> Result<u64> {
        if self.random.percent(40) {
            return Ok(skewed(&mut self.random, 1_023, self.size.customers));
        }
        let name = last_name(skewed(&mut self.random, 255, self.size.names()));
        let query = format!(
            "SELECT id FROM customers WHERE warehouse = {warehouse} AND district = {district} \
             AND last_name = '{name}' ORDER BY first_name"
        );
        let ids: Vec<u64> = self.conn.query(&query)?;
        ids.get(ids.len().saturating_sub(1) / 2).copied().ok_or_else(|| missing(&query))
    }

    /// Its own warehouse, or in so many cases of a hundred another one, if there is one.
    fn some_warehouse(&mut self, percent: u64) -> u64 {
        let count = self.size.warehouses;
        match count > 1 && self.random.percent(percent) {
            true => (self.warehouse + self.random.below(count - 1)) % count + 1,
            false => self.warehouse,
        }
    }

    fn send(&mut self, statement: &str) -> Result<()> {
        self.conn.query_drop(statement)
    }

    /// The first row of a query that must have one.
    fn one<T: FromRow>(&mut self, query: &str) -> Result<T> {
        self.first(query)?.ok_or_else(|| missing(query))
    }

    /// Unlike `query_first`, this reports an error that follows the first row.
    fn first<T: FromRow>(&mut self, query: &str) -> Result<Option<T>> {
        Ok(self.conn.query::<T, _>(query)?.into_iter().next())
    }
}

fn missing(query: &str) -> Error {
    io::Error::other(format!("{query}: no row was found")).into()
}
