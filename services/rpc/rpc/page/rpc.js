// The RPC tab: the IDL files, and how often each method was called on this node.

import * as api from "./api.js";
import { h, table } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { heading } from "./widgets.js";

const HEADS = ["method", "what it does", "gRPC calls", "Thrift calls"];

const download = (name) => h("a", { href: `./v1/rpc/${name}`, download: name }, name);

export default function rpc() {
  const methods = view(async () => {
    const { methods } = await api.ask("/v1/rpc");
    const rows = methods.map((it) => [it.name, it.description, it.grpc_calls, it.thrift_calls]);
    return table(HEADS, rows);
  });
  return h("div", {},
    heading("RPC", lookAgain(methods.again)),
    h("p", {},
      "Generate a client from ", download("underpin.proto"), " or ", download("underpin.thrift"),
      ". The table counts the calls that this node has received since it started."),
    methods);
}
