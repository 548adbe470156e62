// Builds every command that the console suggests, so that it can be pasted into a shell.

import { isText, toBase64, toPath, toText } from "./format.js";

const anywhere = /^(?:0\.0\.0\.0|\[::\]|)$/;
const dotSegment = /\/\.\.?(?:\/|$)/; // curl would resolve it, and read another key
// A command that is followed by "at" or "there" is meant for another cluster.
const inMessage = /`regatta (?!cert|check|recover|replicas)([^`]+)`( (?:at|there)\b)?/g;

// `client` says how to connect to this node's API port, once the node has responded.
export const connection = { client: null };

// Returns a message whose commands in backticks reach this cluster.
export function withConnection(message) {
  if (!connection.client) return message;
  return message.replace(inMessage, (_, command, elsewhere = "") => {
    const flags = elsewhere ? "--address=URL" : connectionFlags(connection.client);
    return `\`${words("regatta", command, flags)}\`${elsewhere}`;
  });
}

// Returns a table's name for a command in a message, or a placeholder if it cannot stand there.
export function tableOperand(table) {
  const text = toText(table);
  return isText(text) && !/^-|`/.test(text) ? quoted(text) : "TABLE";
}

export function commands(client, table, key) {
  const found = { curl: curl(client, table, key), grpcurl: grpcurl(client, table, key) };
  const own = get(client, table, key);
  return own ? { ...found, "regatta get": own } : found;
}

// Returns the command that brings back a deleted table, whose name is UTF-8.
export const undeleteCommand = (client, table) =>
  words("regatta tables undelete", connectionFlags(client), operands([toText(table)]));

const quoted = (text) => (/^(?!=)[\w./:=@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
const words = (...found) => found.flat().filter(Boolean).join(" ");

// The command line also takes typographic dashes for the start of a flag.
const operands = (texts) => [
  texts.some((text) => /^[\p{Pd}\p{Sm}]/u.test(text)) && "--",
  ...texts.map(quoted),
];

// Returns the address of the API port, as seen from this browser.
function target({ address, port }) {
  const [, scheme, place] = address.match(/^(\w+):\/\/(.*)$/s);
  if (scheme.startsWith("unix")) return { scheme, path: place, host: "localhost" };
  const host = place.slice(0, place.lastIndexOf(":"));
  return { scheme, host: `${anywhere.test(host) ? location.hostname : host}:${port}` };
}

function curl(client, table, key) {
  const { scheme, path, host } = target(client);
  const isSecure = scheme.endsWith("s");
  const resource = `/v1/tables/${toPath(table)}/keys/${toPath(key).replaceAll(/%2F/gi, "/")}`;
  return words(
    "curl",
    isSecure && client.is_self_signed && "-k",
    client.wants_certificate && "--cert client.crt --key client.key",
    client.wants_token && '-H "Authorization: Bearer $TOKEN"',
    path && ["--unix-socket", quoted(path)],
    dotSegment.test(resource) && "--path-as-is",
    quoted(`${isSecure ? "https" : "http"}://${host}${resource}`),
  );
}

function grpcurl(client, table, key) {
  const { scheme, path, host } = target(client);
  const isSecure = scheme.endsWith("s");
  return words(
    "grpcurl",
    isSecure ? client.is_self_signed && "-insecure" : "-plaintext",
    client.wants_certificate && "-cert client.crt -key client.key",
    client.wants_token && '-H "Authorization: Bearer $TOKEN"',
    !client.has_reflection && "-import-path proto -proto regatta/pb/regatta.proto",
    ["-d", quoted(JSON.stringify({ table: toBase64(table), key: toBase64(key) }))],
    quoted(path ? `unix://${path}` : host),
    "regatta.v1.KV/Range",
  );
}

// The address is always given, since the user's variables or context may name another cluster.
function connectionFlags(client) {
  const { scheme, path, host } = target(client);
  return [
    `--address=${quoted(`${scheme}://${path ?? host}`)}`,
    scheme.endsWith("s") && client.is_self_signed && "--insecure",
    client.wants_certificate && "--cert client.crt --key client.key",
    client.wants_token && '--token "$TOKEN"',
  ];
}

function get(client, table, key) {
  if (!isText(toText(table))) return null;
  const isPlain = isText(toText(key));
  const names = [
    toText(table),
    isPlain ? toText(key) : Array.from(key, (byte) => byte.toString(16).padStart(2, "0")).join(""),
  ];
  return words("regatta get", connectionFlags(client), !isPlain && "--in hex", operands(names));
}
