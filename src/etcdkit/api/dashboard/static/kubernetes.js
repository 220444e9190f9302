// Values of Kubernetes as text that looks like YAML: its API server stores most objects as protobuf.
//
//   "k8s\0" | { 1: { 1: apiVersion, 2: kind }, 2: the object }
//
// The metadata of every object has names here, and so have the fields of a few plain kinds. Other fields have their
// numbers, and what they contain is guessed, as `protoc --decode_raw` does.

import { asText, toBase64 } from "./text.js";

const MAGIC = [0x6b, 0x38, 0x73, 0x00];
const DEPTH_MAX = 20;

const KINDS = {
  ObjectMeta: {
    1: ["name"],
    2: ["generateName"],
    3: ["namespace"],
    5: ["uid"],
    6: ["resourceVersion"],
    7: ["generation"],
    8: ["creationTimestamp", "time"],
    9: ["deletionTimestamp", "time"],
    10: ["deletionGracePeriodSeconds"],
    11: ["labels", "map"],
    12: ["annotations", "map"],
    13: ["ownerReferences", "OwnerReference"],
    14: ["finalizers"],
    17: ["managedFields", "hidden"],
  },
  OwnerReference: {
    1: ["kind"],
    3: ["name"],
    4: ["uid"],
    5: ["apiVersion"],
    6: ["controller", "bool"],
    7: ["blockOwnerDeletion", "bool"],
  },
  ConfigMap: { 2: ["data", "map"], 3: ["binaryData", "map"], 4: ["immutable", "bool"] },
  Secret: { 2: ["data", "map"], 3: ["type"], 5: ["immutable", "bool"] },
  Namespace: { 2: ["spec", "NamespaceSpec"], 3: ["status", "NamespaceStatus"] },
  NamespaceSpec: { 1: ["finalizers"] },
  NamespaceStatus: { 1: ["phase"] },
  Lease: { 2: ["spec", "LeaseSpec"] },
  LeaseSpec: {
    1: ["holderIdentity"],
    2: ["leaseDurationSeconds"],
    3: ["acquireTime", "time"],
    4: ["renewTime", "time"],
    5: ["leaseTransitions"],
  },
};

export function isKubernetes(bytes) {
  return MAGIC.every((byte, at) => bytes[at] === byte);
}

// Returns the text, or null if the value cannot be read.
export function readable(bytes) {
  try {
    const envelope = new Map(read(bytes.subarray(MAGIC.length)));
    const types = new Map(read(envelope.get(1) ?? new Uint8Array()));
    const kind = asText(types.get(2) ?? new Uint8Array()) ?? "";
    const fields = read(envelope.get(2) ?? new Uint8Array());
    const lines = [`apiVersion: ${asText(types.get(1) ?? new Uint8Array())}`, `kind: ${kind}`];
    for (const [number, content] of fields) {
      if (number === 1) lines.push("metadata:", ...write(read(content), KINDS.ObjectMeta, 1));
    }
    return [
      ...lines,
      ...write(
        fields.filter(([number]) => number !== 1),
        KINDS[kind] ?? {},
        0,
      ),
    ].join("\n");
  } catch {
    return null;
  }
}

// Returns a value as a text to read: an object of Kubernetes decoded; null if it is no text.
export function valueText(bytes) {
  return isKubernetes(bytes) ? readable(bytes) : asText(bytes);
}

// Returns [number, content] of a message's fields: bytes, or a number as BigInt. Throws if it is no message.
function read(bytes) {
  let at = 0;
  function varint() {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      if (at >= bytes.length) throw new RangeError("cut off");
      const byte = bytes[at++];
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new RangeError("too long");
  }
  function take(length) {
    if (at + length > bytes.length) throw new RangeError("cut off");
    at += length;
    return bytes.subarray(at - length, at);
  }
  const fields = [];
  while (at < bytes.length) {
    const tag = varint();
    const number = Number(tag >> 3n);
    const kind = Number(tag & 7n);
    if (number === 0 || ![0, 1, 2, 5].includes(kind)) throw new RangeError("no message");
    if (kind === 0) fields.push([number, BigInt.asIntN(64, varint())]);
    else if (kind === 2) fields.push([number, take(Number(varint()))]);
    else
      fields.push([
        number,
        BigInt(
          `0x${[...take(kind === 1 ? 8 : 4)]
            .reverse()
            .map((b) => b.toString(16).padStart(2, "0"))
            .join("")}`,
        ),
      ]);
  }
  return fields;
}

function write(fields, known, depth) {
  const pad = "  ".repeat(depth);
  const lines = [];
  let last = 0;
  for (const [number, content] of fields) {
    const [name, kind] = known[number] ?? [String(number), "guess"];
    if (kind === "map") {
      if (number !== last) lines.push(`${pad}${name}:`);
      const pair = new Map(read(content));
      lines.push(...writeText(asText(pair.get(1) ?? new Uint8Array()), pair.get(2) ?? new Uint8Array(), depth + 1));
    } else if (kind in KINDS) {
      lines.push(`${pad}${name}:`, ...write(read(content), KINDS[kind], depth + 1));
    } else if (kind === "time") {
      lines.push(`${pad}${name}: ${new Date(Number(new Map(read(content)).get(1) ?? 0n) * 1000).toISOString()}`);
    } else if (kind === "bool") {
      lines.push(`${pad}${name}: ${content ? "true" : "false"}`);
    } else if (kind !== "hidden" && typeof content === "bigint") {
      lines.push(`${pad}${name}: ${content}`);
    } else if (kind !== "hidden") {
      const inner = kind === "guess" && depth < DEPTH_MAX ? guess(content) : null;
      if (inner) lines.push(`${pad}${name}:`, ...write(inner, {}, depth + 1));
      else lines.push(...writeText(name, content, depth));
    }
    last = number;
  }
  return lines;
}

// Text does not begin with a control character; the tag of a message's first field is one, up to field 3.
function guess(content) {
  if (!content.length || (content[0] >= 0x20 && asText(content) !== null)) return null;
  try {
    return read(content);
  } catch {
    return null;
  }
}

function writeText(name, content, depth) {
  const pad = "  ".repeat(depth);
  const text = asText(content);
  if (text === null) return [`${pad}${name}: !!binary ${toBase64(content)}`];
  if (!text.includes("\n")) return [`${pad}${name}: ${text}`];
  return [
    `${pad}${name}: |`,
    ...text
      .replace(/\n$/, "")
      .split("\n")
      .map((line) => `${pad}  ${line}`),
  ];
}
