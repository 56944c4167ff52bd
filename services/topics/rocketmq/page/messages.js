// The Messages tab: a topic's held messages and queue groups, and a group's dead letters.

import { button, quoted } from "./action.js";
import { ask } from "./api.js";
import { h, line, table } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { heading, listing as longList } from "./widgets.js";

const STATES = { transaction: ["parked", "half"], delay: ["delayed"] };
const TIMES = { parked: "parked at", half: "next check", delayed: "due" };

const address = (query) => `#/messages?${new URLSearchParams(query)}`;
const link = (query, text) => h("a", { href: address(query), class: "data" }, line(text));
const path = (topic) => `/v1/messages/${encodeURIComponent(topic)}`;
const time = (ms) => new Date(ms).toISOString().replace("T", " ").replace("Z", " UTC");
const body = (message) => ({ data: message.body ?? `${message.bytes} bytes` });
const none = (text) => h("p", { class: "faint" }, text);
const listing = (heads, rows) => (rows.length > 0 ? table(heads, rows) : none("There are none."));

export default function messages(query) {
  const place = Object.fromEntries(query);
  const draw = place.group ? deadLetters : place.topic ? topicView : topicList;
  return view((again) => draw(place, again));
}

/** Calls the API, and turns its JSON errors into their messages. */
async function call(target, request) {
  try {
    return await ask(target, request);
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).message;
    throw error;
  }
}

async function topicList(place, again) {
  const topics = await call("/v1/messages");
  const row = (it) => [link({ topic: it.name }, it.name), it.type];
  return [
    heading("Messages", lookAgain(again)),
    longList(["topic", "type"], topics, { noun: "topic", text: (it) => it.name, row }),
  ];
}

async function topicView(place, again) {
  const { topic } = place;
  const [{ type }, groups] = await Promise.all([call(`/v1/topics/${encodeURIComponent(topic)}`), call(`${path(topic)}/groups`)]);
  const states = STATES[type] ?? [];
  const rows = groups.map((it) =>
    [link({ topic, group: it.group }, it.group), it.backlog, it.unacknowledged, it.dead]);
  return [
    h("p", {}, h("a", { href: "#/messages" }, "All topics")),
    heading(line(topic), lookAgain(again)),
    ...(await Promise.all(states.map((state) => held(place, state, again)))).flat(),
    h("h2", {}, "Groups"),
    rows.length > 0
      ? table(["group", "backlog", "unacknowledged", "dead letters"], rows)
      : none("No group has received single messages from this topic."),
  ];
}

async function held(place, state, again) {
  const { topic } = place;
  const query = new URLSearchParams({ state, after: place[state] ?? "" });
  const page = await call(`${path(topic)}/held?${query}`);
  const action = (name, verb, message, confirm) => button(name, () => ({
    cli: `underpin message ${verb} -- ${quoted(topic)} ${message.id}`,
    run: () => call(`${path(topic)}/held/${message.id}/${verb}`, {}),
  }), { confirm, subject: body(message).data, then: again });
  const rows = page.messages.map((it) => [
    { data: it.key ?? "" }, body(it), time(it.due_ms), it.checks,
    h("div", { class: "row" },
      state !== "delayed" && action("Check again", "check", it),
      action("Commit", "commit", it, "Deliver this message now?"),
      action("Drop", "rollback", it, "Drop this message for good?")),
  ]);
  return [
    h("h2", {}, `${state[0].toUpperCase()}${state.slice(1)} messages`),
    listing(["key", "body", TIMES[state], "checks", "actions"], rows),
    page.next && h("p", {}, link({ topic, [state]: page.next }, "Next page")),
  ];
}

async function deadLetters({ topic, group, after = "" }, again) {
  const target = `${path(topic)}/groups/${encodeURIComponent(group)}/dead`;
  const page = await call(`${target}?${new URLSearchParams({ after })}`);
  const action = (name, message, confirm) => button(name, () => ({
    cli: `underpin message ${name.toLowerCase()} -- ${quoted(topic)} ${quoted(group)} ${message.id}`,
    run: () => call(target, { ids: [message.id], replay: name === "Replay" }),
  }), { confirm, subject: body(message).data, then: again });
  const rows = page.messages.map((it) => [
    it.id, { data: it.key ?? "" }, body(it), it.attempts, time(it.died_ms),
    h("div", { class: "row" },
      action("Replay", it),
      action("Discard", it, "Take it off the list?")),
  ]);
  return [
    h("p", {}, link({ topic }, topic)),
    heading(`Dead letters of ${line(group)}`, lookAgain(again)),
    listing(["id", "key", "body", "attempts", "given up", "actions"], rows),
    page.next && h("p", {}, link({ topic, group, after: page.next }, "Next page")),
  ];
}
