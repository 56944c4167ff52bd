// Counts a browser's visits in its session: Express with connect-redis.
//
//     REDIS_URL=redis://127.0.0.1:16379 SECRET=… PORT=8000 node express_app.js

const { RedisStore } = require("connect-redis");
const express = require("express");
const session = require("express-session");
const Redis = require("ioredis");

const { REDIS_URL: url, SECRET: secret, PORT: port } = process.env;

// ioredis sends again what a broken connection left unanswered; with 2, also what met an election.
const client = new Redis(url, { reconnectOnError: (error) => /^(TRYAGAIN|UNKNOWN|CLUSTERDOWN)/.test(error.message) && 2 });
client.on("error", (error) => console.error(error.message));
const store = new RedisStore({ client });

const app = express();
app.use(session({ store, secret, resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } }));
app.get("/", (request, response) => {
  request.session.visits = (request.session.visits ?? 0) + 1;
  response.send(`${request.session.visits}`);
});
app.post("/logout", (request, response, next) => request.session.destroy((error) => (error ? next(error) : response.send("bye"))));
app.listen(port, "127.0.0.1");
