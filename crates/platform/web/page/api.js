// The server's public API: /v1/status, /v1/overview, /v1/redis, /v1/tree.

const KEPT = "underpin-login";
const OWNER = "underpin-owner";
/** Commands that the server takes in one request. */
const AT_A_TIME = 1000;
/** The server gives a request 30 s, so only one that has stopped takes this long. */
const TIMEOUT_MS = 60_000;

export const NO_ANSWER = "This node does not answer, so the outcome is unknown. Try another node, or read its log.";

/** Why a request was not answered. */
export class Refused extends Error {
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

/** This tab's session: a user and a token. The password is never kept. */
const kept = () => JSON.parse(sessionStorage.getItem(KEPT));
/** The user whom a proxy or a certificate has logged in, or null. */
let certified = null;
/** The logout has begun, so the page asks nothing more until it is loaded again. */
let isLeaving = false;

/** Exchanges a password for a session. */
export async function login(user, password) {
  const pair = btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)));
  const headers = { Authorization: `Basic ${pair}`, "Content-Type": "application/json" };
  const session = await send("/v1/session", { method: "POST", headers, body: "{}" });
  // What the views have kept is for the same user only.
  if (sessionStorage.getItem(OWNER) !== session.user) sessionStorage.clear();
  sessionStorage.setItem(OWNER, session.user);
  sessionStorage.setItem(KEPT, JSON.stringify({ user: session.user, token: session.token }));
}

export const forgetSession = () => sessionStorage.removeItem(KEPT);

/** Ends the session on all nodes, so that no copy of its token works. */
export async function logout() {
  isLeaving = true;
  try {
    await send("/v1/session", { method: "DELETE", headers: loginHeaders() });
  } catch (error) {
    // With 401, the session has already ended.
    if (error.status !== 401) throw error;
  } finally {
    sessionStorage.clear();
  }
}

export const hasSession = () => kept() !== null;
/** Who is logged in, or null. */
export const user = () => kept()?.user ?? certified;

/** Finds out whether this browser is logged in without a session. */
export async function identify() {
  if (!hasSession()) certified = (await ask("/v1/session").catch(() => ({ user: null }))).user;
}

/** The headers with which a request logs in. */
export const loginHeaders = () => (hasSession() ? { Authorization: `Session ${kept().token}` } : {});

/** A path of the server as an address. A proxy may serve the page below a path of its own. */
export const located = (path) => `.${path}`;

/** Like `fetch`. The answer is never cached, and without a `signal` of its own the request has a time limit. */
export const fetched = (path, { signal = AbortSignal.timeout(TIMEOUT_MS), ...request }) =>
  fetch(located(path), { cache: "no-store", signal, ...request }).catch(unanswered);

const unanswered = () => Promise.reject(new Refused(0, NO_ANSWER));

/** The answer of a route as it is. */
export async function text(path, request = { headers: loginHeaders() }) {
  const answer = await fetched(path, request);
  const body = await answer.text().catch(unanswered);
  if (!answer.ok) throw new Refused(answer.status, body.trim());
  return body;
}

const send = async (path, request, reviver = undefined) => JSON.parse(await text(path, request), reviver);

/** Only what a user has `ordered` can appear in the slow log. The `reviver` is that of `JSON.parse`. */
export async function ask(path, body, method = body === undefined ? "GET" : "POST", { ordered, reviver, signal } = {}) {
  if (isLeaving) await new Promise(() => {});
  const headers = loginHeaders();
  if (!ordered) headers["Underpin-Background"] = "1";
  if (body !== undefined) headers["Content-Type"] = "application/json";
  return send(path, { method, headers, body: JSON.stringify(body), signal }, reviver);
}

/** Like `ask`, for the routes of services, whose errors are JSON with a `message`, and perhaps a `code`. */
export async function call(path, body, method, options) {
  try {
    return await ask(path, body, method, options);
  } catch (error) {
    if (error.message.startsWith("{")) {
      const { message, code } = JSON.parse(error.message);
      Object.assign(error, { message, code });
    }
    throw error;
  }
}

/** Whether an error says that the user lacks a permission. */
export const isForbidden = (error) => error.status === 403 || error.message.startsWith("NOPERM");

/** The nodes, the system shards and the problems. The charts have their own source, so this asks for no history. */
export const status = () => ask(`/v1/status?brief&after=${Number.MAX_SAFE_INTEGER}`);

/** The figures of all nodes, without the charts' points. */
export const overview = () => ask(`/v1/overview?after=${Number.MAX_SAFE_INTEGER}`);

/** Not every user may SELECT, and database 0 needs none. */
const redisPath = (db) => (`${db}` === "0" ? "/v1/redis" : `/v1/redis?${new URLSearchParams({ db })}`);

/** One of Redis' commands; throws what is an error. */
export async function redis(words, db = 0, ordered = false) {
  const told = await ask(redisPath(db), words, "POST", { ordered });
  if (told.error !== undefined) throw new Error(told.error);
  return told.answer;
}

/** Several on one connection, in order; errors stand in their places. */
export const together = async (commands, db = 0) =>
  (await ask(redisPath(db), commands)).map((told) => (told.error === undefined ? told.answer : told));

/** The same for any number of them, which may take several connections. */
export async function each(commands, db = 0) {
  const all = [];
  for (let from = 0; from < commands.length; from += AT_A_TIME) all.push(...(await together(commands.slice(from, from + AT_A_TIME), db)));
  return all;
}

/** An answer that has names and values by turns, as pairs or as an object. */
export const pairs = (flat) => Array.from({ length: flat.length / 2 }, (_, at) => [flat[2 * at], flat[2 * at + 1]]);
export const named = (flat) => Object.fromEntries(pairs(flat));

export const buckets = async () => (await redis(["UNDERPIN.BUCKET", "LIST"])).map(named);

export const shards = async () => (await redis(["UNDERPIN.SHARD", "LIST"])).map(named);

let mayList = true;

/** The buckets, or none if they can't be had. Refusals are logged, so one is enough. */
export async function knownBuckets() {
  try {
    return mayList ? await buckets() : [];
  } catch (error) {
    mayList = !error.message.startsWith("NOPERM");
    return [];
  }
}

export async function tree(what) {
  const told = await ask("/v1/tree", what);
  if (told.error !== undefined) throw new Error(told.error);
  return told;
}
