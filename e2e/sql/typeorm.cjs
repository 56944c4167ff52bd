// TypeORM compares the schema that it reads with its entities, and migrates by the difference.

const assert = require("node:assert/strict");
const { DataSource, EntitySchema, Like } = require("typeorm");

const port = Number(process.env.UNDERPIN_MYSQL.split(",")[0]);
const server = { type: "mysql", host: "127.0.0.1", port, username: "root" };
const id = { type: "int", primary: true, generated: true };

function entities(version) {
  const later = {
    title: { type: "varchar", length: 80, comment: "it's shown" },
    state: { type: "enum", enum: ["draft", "public"], default: "draft" },
    price: { type: "decimal", precision: 6, scale: 2, default: "1.50" },
    details: { type: "json", nullable: true },
    changed: { type: "datetime", updateDate: true },
    removed: { type: "datetime", deleteDate: true, nullable: true },
    revision: { type: "int", version: true, default: 1 },
  };
  const tags = { type: "many-to-many", target: "tag", joinTable: true, cascade: true };
  const author = { type: "many-to-one", target: "author", onDelete: "CASCADE" };
  const name = { type: "varchar", length: 20, unique: true };
  return [
    { name: "author", columns: { id, name, active: { type: "boolean", default: true } } },
    { name: "tag", columns: { id: { type: "uuid", primary: true, generated: "uuid" }, name } },
    {
      name: "post",
      columns: { id, title: { type: "varchar", length: 80 }, ...(version > 1 && later) },
      relations: { author, ...(version > 1 && { tags }) },
      indices: version > 1 ? [{ columns: ["state", "title"] }] : [],
    },
  ].map((options) => new EntitySchema(options));
}

async function migrate(version) {
  const source = new DataSource({ ...server, database: "typeorm", entities: entities(version) });
  await source.initialize();
  const pending = async () => await source.driver.createSchemaBuilder().log();
  const { upQueries, downQueries } = await pending();
  for (const { query, parameters } of [...upQueries, ...downQueries.reverse(), ...upQueries]) {
    await source.query(query, parameters);
  }
  assert.deepEqual((await pending()).upQueries, []);
  return source;
}

async function main() {
  const admin = await new DataSource({ ...server, database: "information_schema" }).initialize();
  await admin.query("DROP DATABASE IF EXISTS typeorm");
  await admin.query("CREATE DATABASE typeorm");
  await admin.destroy();
  const first = await migrate(1);
  const author = await first.manager.save("author", { name: "first" });
  await first.manager.save("post", { title: "Old", author });
  await first.destroy();

  const source = await migrate(2);
  const posts = source.getRepository("post");
  await posts.save({ title: "Pears", author, details: { ripe: true }, tags: [{ name: "fruit" }] });
  const relations = { tags: true, author: true };
  const [[found], count] = await posts.findAndCount({
    where: { title: Like("pear%") },
    relations,
    take: 1,
  });
  assert.deepEqual([count, found.price, found.details], [1, "1.50", { ripe: true }]);
  assert.deepEqual([found.tags[0].name, found.author.active], ["fruit", true]);
  await source.transaction("SERIALIZABLE", async (manager) => {
    await manager.findOne("post", { where: { id: 1 }, lock: { mode: "pessimistic_write" } });
    await manager.softDelete("post", 1);
  });
  assert.equal(await posts.count(), 1);
  await source.manager.delete("author", author.id);
  assert.equal(await posts.count({ withDeleted: true }), 0);
  await source.dropDatabase();
  await source.destroy();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
