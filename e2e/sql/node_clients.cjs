// Prepared statements with mysql2, and migrations and queries with Knex and Sequelize.

const assert = require("node:assert/strict");
const mysql = require("mysql2/promise");
const { DataTypes, Op, Sequelize } = require("sequelize");

const port = Number(process.env.UNDERPIN_MYSQL.split(",")[0]);
const address = { host: "127.0.0.1", port, user: "root" };

async function preparedStatements(database) {
  const db = await mysql.createConnection({ ...address, database, dateStrings: true, supportBigNumbers: true });
  await db.execute(`CREATE TABLE t (a TINYINT, b SMALLINT UNSIGNED, c MEDIUMINT, d BIGINT UNSIGNED, e FLOAT,
    f DOUBLE, g DECIMAL(8,3), h DATE, i DATETIME(3), j TIME(6), k YEAR, l VARCHAR(9), m BLOB, n JSON, o ENUM('x'), p INT)`);
  const row = [-1, 65535, -8388608, "18446744073709551615", 1.5, 0.1, "-1.500", "2020-02-29",
    "2020-02-29 23:59:58.123", "-100:02:03.000004", 2020, "🍐", Buffer.from([0, 255]), { a: 1 }, "x", null];
  await db.execute(`INSERT INTO t VALUES (${row.map(() => "?")})`, row);
  const select = { sql: "SELECT * FROM t WHERE a < ? LIMIT ?", rowsAsArray: true };
  assert.deepEqual((await db.execute(select, [0, "5"]))[0], [row]);
  await db.query("ALTER TABLE t ADD q INT DEFAULT 7");
  assert.deepEqual((await db.execute(select, [0, "5"]))[0], [[...row, 7]]);
  await db.execute("SET @kept = ?", ["it's"]);
  assert.deepEqual((await db.execute("SELECT @kept AS v"))[0], [{ v: "it's" }]);
  await db.query("CREATE USER node IDENTIFIED BY 'secret'");
  await db.query(`GRANT SELECT ON ${database}.* TO node`);
  await db.changeUser({ user: "node", password: "secret", database });
  assert.deepEqual((await db.query("SELECT @kept AS v, CURRENT_USER() AS u"))[0], [{ v: null, u: "node@%" }]);
  await assert.rejects(db.query("DELETE FROM t"), { errno: 1142 });
  await db.ping();
  await db.end();
}

async function knexMigrations(database) {
  const migrations = {
    create: {
      up: async ({ schema }) => {
        await schema
          .createTable("users", (t) => [t.increments(), t.string("name").unique(), t.timestamps(true, true)])
          .createTable("posts", (t) => [t.increments(), t.integer("user_id").unsigned().references("users.id")]);
      },
      down: async ({ schema }) => void await schema.dropTable("posts").dropTable("users"),
    },
    change: {
      up: async ({ schema }) => void await schema.alterTable("posts", (t) => [t.renameColumn("user_id", "author_id"), t.json("body")]),
      down: async ({ schema }) => void await schema.alterTable("posts", (t) => t.dropColumn("body")),
    },
  };
  const migrationSource = {
    getMigrations: async () => Object.keys(migrations),
    getMigrationName: (name) => name,
    getMigration: async (name) => migrations[name],
  };
  const knex = require("knex")({ client: "mysql2", connection: { ...address, database }, migrations: { migrationSource } });
  assert.deepEqual(await knex.migrate.latest(), [1, ["create", "change"]]);
  const [id] = await knex("users").insert([{ name: "a" }, { name: "b" }]);
  await knex.transaction((trx) => trx("posts").insert({ author_id: id, body: JSON.stringify({ n: 1 }) }));
  await assert.rejects(knex("posts").insert({ author_id: 9 }), { errno: 1452 });
  await knex("users").insert({ name: "A" }).onConflict().merge();
  const counts = knex("users").leftJoin("posts", "author_id", "users.id").groupBy("users.id").orderBy("name");
  assert.deepEqual(await counts.select("name").count({ n: "posts.id" }), [{ name: "A", n: 1 }, { name: "b", n: 0 }]);
  await knex.migrate.rollback();
  assert.equal(await knex.schema.hasTable("users"), false);
  await knex.destroy();
}

async function sequelizeModels(database) {
  const sequelize = new Sequelize(database, "root", "", { ...address, dialect: "mysql", logging: false });
  const Team = sequelize.define("Team", { name: { type: DataTypes.STRING, unique: true }, info: DataTypes.JSON });
  const Player = sequelize.define("Player", { id: { type: DataTypes.UUID, defaultValue: DataTypes.UUIDV4, primaryKey: true }, score: DataTypes.INTEGER });
  Team.hasMany(Player, { onDelete: "CASCADE" });
  await sequelize.sync();
  const team = await Team.create({ name: "red", info: { city: "x" }, Players: [{ score: 1 }, { score: 5 }] }, { include: Player });
  const schema = sequelize.getQueryInterface();
  await schema.addColumn("Players", "role", DataTypes.ENUM("keeper", "striker"));
  await schema.renameColumn("Players", "role", "position");
  await schema.addIndex("Players", ["score"]);
  assert.equal((await schema.describeTable("Players")).position.type, "ENUM('keeper','striker')");
  await sequelize.sync({ alter: true });
  await sequelize.transaction((transaction) => Player.increment("score", { where: { score: { [Op.lt]: 3 } }, transaction }));
  const found = await Team.findAndCountAll({ where: { info: { city: "x" } }, include: Player, distinct: true, limit: 1 });
  assert.deepEqual([found.count, found.rows[0].Players.map((it) => it.score).sort()], [1, [2, 5]]);
  assert.equal((await Team.findOrCreate({ where: { name: "RED" } }))[1], false);
  await team.destroy();
  assert.equal(await Player.count(), 0);
  await sequelize.drop();
  await sequelize.close();
}

async function main() {
  const root = await mysql.createConnection(address);
  await root.query("DROP USER IF EXISTS node");
  for (const test of [preparedStatements, knexMigrations, sequelizeModels]) {
    await root.query(`DROP DATABASE IF EXISTS ${test.name}`);
    await root.query(`CREATE DATABASE ${test.name} CHARACTER SET utf8mb4`);
    await test(test.name);
  }
  await root.end();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
