// Consumer groups: their list, and one group with its lag and the form that resets its offsets.

import { button, form, quoted } from "./action.js";
import { call } from "./api.js";
import { h, label, line } from "./dom.js";
import { short } from "./format.js";
import { chartOverTime, groupPath, leave, link, positionField, timeOf, title } from "./topics-api.js";
import { lookAgain, view } from "./view.js";
import { choice, heading, listing, note, paged } from "./widgets.js";

const TARGETS = { earliest: "The earliest record", latest: "The end", offset: "An offset", time: "A time" };

/** All groups, or those that have offsets in a topic. */
export function groupList(topic) {
  return view(async () => {
    const groups = (await call("/v1/consumer-groups")).groups.filter((one) => !topic || one.topics.includes(topic));
    const row = (one) => [link({ group: one.name }, one.name), one.state, one.members, one.lag, { data: one.topics.join(" ") }];
    return listing(["group", "state", "members", "lag", "topics"], groups,
      { noun: "consumer group", key: "group-", text: (one) => `${one.name} ${one.topics.join(" ")}`, row });
  });
}

export async function group(query, again) {
  const name = query.get("group");
  const found = await call(groupPath(name));
  const remove = () => ({
    cli: `underpin group delete -- ${quoted(name)}`,
    run: () => call(groupPath(name), undefined, "DELETE"),
  });
  const [ranges, chart] = chartOverTime(query, `${groupPath(name)}/lag`, "Lag", short, { lag: "records" });
  return [
    heading(title(name), ranges, lookAgain(again),
      found.members === 0 && button("Delete", remove, { confirm: `Delete ${line(name)} with its offsets?`, then: leave })),
    h("p", {}, `${found.state}, members ${found.members}, lag ${found.lag}`),
    chart,
    paged(["topic", "partition", "offset", "end", "lag"], found.offsets.map((one) => [
      link({ topic: one.topic, partition: one.partition }, one.topic),
      one.partition, one.offset, one.end, one.lag,
    ])),
    h("h2", {}, "Reset offsets"),
    found.members === 0 ? resetter(found, again) : note("Stop the group's consumers before you reset its offsets."),
  ];
}

function resetter({ name, topics }, then) {
  const topic = h("input", { required: true, value: topics[0], list: "topics-of-group" });
  const known = h("datalist", { id: "topics-of-group" }, topics.map((value) => h("option", { value })));
  const partition = h("input", { type: "number", min: 0, placeholder: "all" });
  const target = choice(TARGETS);
  const [positionLabel, position] = positionField(target);
  const plan = () => {
    const [flag, to] = target.value === "time" ? [`--to-time ${timeOf(position.value)}`, { time_ms: timeOf(position.value) }]
      : target.value === "offset" ? [`--to ${quoted(position.value)}`, { offset: Number(position.value) }]
        : [`--to ${target.value}`, target.value];
    const only = partition.value === "" ? null : Number(partition.value);
    return {
      cli: `underpin group reset ${flag}${only === null ? "" : ` --partition ${only}`} -- ${quoted(name)} ${quoted(topic.value)}`,
      run: () => call(`${groupPath(name)}/offsets`, { topic: topic.value, partition: only, to }),
    };
  };
  return form("Reset", [label("Topic", [topic, known]), label("Partition", partition), label("Continue at", target), positionLabel], plan,
    { confirm: "Reset the offsets? The group will skip records, or read them again.", then });
}
