import { randomUUID } from "node:crypto";

import { CretoError, InvalidRequestError } from "./errors.js";
import { MessageTooLargeError } from "./message-errors.js";
import type {
  DiscloseOptions, MailboxInfo, MailboxOptions, MessageRef, MessagesOptions, MessageState, MessageStatus,
  ReceiveOptions, ReplyOptions, SendOptions, SentMessage,
} from "./message-types.js";
import { Message } from "./message.js";
import { CALL_OPTIONS, checkOptions, WRITE_OPTIONS } from "./options.js";
import { Sidecar } from "./sidecar.js";
import type { CallOptions } from "./types.js";
import { toBytes, toDate, toInteger, toText } from "./values.js";

const MAX_CONTENT_BYTES = 64 << 10;
const HELD_PAUSE_MS = 1000; // receive does not wait while a message is pending
const MAX_BATCH = 256;
const MAX_TTL_SECONDS = 7 * 24 * 3600;
const MAX_POLL_MS = 30_000;

const REPLY_OPTIONS = { contentType: "string", ttlSeconds: "number", ...WRITE_OPTIONS } as const;
const WAIT_OPTIONS = { waitMs: "number", ...CALL_OPTIONS } as const;

/**
 * The mailbox of the agent that a sidecar acts as. The sidecar, `creto enforce --messages`, holds
 * the keys and encrypts end to end. Calls retry, so they survive its restart.
 */
export class Mailbox {
  readonly #sidecar: Sidecar;

  constructor(options: MailboxOptions = {}) {
    this.#sidecar = new Sidecar(options);
  }

  /** Returns the agent's ID, key fingerprint and number of pending messages. */
  async info(options: CallOptions = {}): Promise<MailboxInfo> {
    checkOptions(options, CALL_OPTIONS);
    const json = await this.#sidecar.call("info", () => ({}), options.signal);
    return {
      agent: json.require("agent").text("agent"),
      fingerprint: json.text("fingerprint"),
      generation: Number(json.integer("generation")),
      prekeys: Number(json.integer("prekeys")),
      requireOneTime: json.flag("require_one_time"),
      pending: Number(json.integer("pending")),
      pendingBytes: Number(json.integer("pending_bytes")),
    };
  }

  /** Sends bytes, or text as UTF-8, to the agent with a name or ID. Retries never duplicate it. */
  async send(to: string, content: string | Uint8Array, options: SendOptions = {}): Promise<SentMessage> {
    checkOptions(options, { replyTo: "any", ...REPLY_OPTIONS });
    const { contentType = "", replyTo, ttlSeconds, idempotencyKey = randomUUID(), signal } = options;
    const body = {
      to: toText(to, "to", 1, 1024),
      content: encode(content),
      content_type: toText(contentType, "contentType", 0, 128),
      reply_to: replyTo === undefined ? undefined : idOf(replyTo),
      ttl_seconds: ttlSeconds === undefined ? undefined : toInteger(ttlSeconds, "ttlSeconds", 1, MAX_TTL_SECONDS),
      idempotency_key: toText(idempotencyKey, "idempotencyKey", 1, 256),
    };
    const json = await this.#sidecar.call("send", () => body, signal).catch((error: unknown) => {
      if (error instanceof CretoError) error.idempotencyKey = idempotencyKey;
      throw error;
    });
    return {
      id: json.require("id").integer("id"),
      recipient: json.text("to"),
      time: toDate(json.integer("time_ns")),
      chargedBytes: Number(json.integer("charged_bytes")),
      lastResort: json.flag("last_resort"),
      duplicate: json.flag("duplicate"),
    };
  }

  /** Sends to a message's sender, with replyTo set. This does not acknowledge the message. */
  async reply(message: Message, content: string | Uint8Array, options: ReplyOptions = {}): Promise<SentMessage> {
    checkOptions(options, REPLY_OPTIONS);
    if (!(message instanceof Message) || message.sender === undefined) {
      throw new InvalidRequestError("reply needs a received message with a verified sender");
    }
    return this.send(message.sender, content, { ...options, replyTo: message });
  }

  /** Returns the oldest unacknowledged messages. They are returned again until ack. */
  async receive(options: ReceiveOptions = {}): Promise<Message[]> {
    checkOptions(options, { limit: "number", ...WAIT_OPTIONS });
    const { waitMs = 0, limit = 100, signal } = options;
    toInteger(limit, "limit", 1, MAX_BATCH);
    if (!(waitMs >= 0)) throw new InvalidRequestError("waitMs must be 0 or more");
    const end = performance.now() + waitMs;
    for (;;) {
      const pollEnd = Math.min(end, performance.now() + MAX_POLL_MS);
      const left = (): number => Math.max(0, Math.ceil(pollEnd - performance.now()));
      const json = await this.#sidecar.call("receive", () => ({ limit, wait_ms: left() }), signal, left());
      const messages = json.require("messages").objects("messages").map((item) => new Message(item));
      if (messages.length > 0 || pollEnd === end) return messages;
    }
  }

  /** Removes received messages from the mailbox, and signs their receipt on the ledger. */
  async ack(messages: MessageRef | readonly MessageRef[], options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    const ids = [messages].flat().map(idOf);
    for (let start = 0; start < ids.length; start += MAX_BATCH) {
      await this.#sidecar.call("ack", () => ({ ids: ids.slice(start, start + MAX_BATCH) }), options.signal);
    }
  }

  /**
   * Yields messages, and acknowledges each when the loop asks for the next one. A message whose loop
   * body throws, breaks or returns is delivered again. Messages whose sender's keys were
   * rejected stay pending, and arrive again once those are accepted.
   */
  async *messages(options: MessagesOptions = {}): AsyncGenerator<Message, void, undefined> {
    checkOptions(options, WAIT_OPTIONS);
    const { waitMs = Infinity, signal } = options;
    const held = new Set<bigint>();
    for (let idleMs = 0; ;) {
      const batch = await this.receive({ waitMs, signal });
      const fresh = batch.filter((m) => !m.error?.fingerprint || !held.has(m.id));
      idleMs = fresh.length > 0 ? 0 : idleMs + HELD_PAUSE_MS;
      if (batch.length === 0 || idleMs > waitMs) return;
      if (fresh.length === 0) await new Promise((resolve) => setTimeout(resolve, HELD_PAUSE_MS));
      for (const message of fresh) {
        signal?.throwIfAborted();
        yield message;
        if (message.error?.fingerprint) held.add(message.id);
        else await this.ack(message); // even after an abort, because the body has finished
      }
    }
  }

  /** Returns the delivery state of a message that the agent sent or received. */
  async status(message: MessageRef, options: CallOptions = {}): Promise<MessageStatus> {
    checkOptions(options, CALL_OPTIONS);
    const json = await this.#sidecar.call("status", () => ({ id: idOf(message) }), options.signal);
    return {
      id: json.require("id", "state").integer("id"),
      sender: json.text("from"),
      recipient: json.text("to"),
      state: json.text("state") as MessageState,
      chargedBytes: Number(json.integer("charged_bytes")),
      time: toDate(json.integer("time_ns")),
      expiresAt: toDate(json.integer("expires_ns")),
    };
  }

  /** Returns a file that proves one message to `creto verify`. */
  async disclose(message: MessageRef, options: DiscloseOptions = {}): Promise<Uint8Array> {
    checkOptions(options, { content: "any", ...CALL_OPTIONS });
    const content = options.content ?? (message instanceof Message ? message.content : undefined);
    const body = { id: idOf(message), content: encode(content) };
    const json = await this.#sidecar.call("disclose", () => body, options.signal);
    return new Uint8Array(json.require("disclosure").bytes("disclosure"));
  }

  /** Closes the connections. Calls in progress reject. */
  close(): void {
    this.#sidecar.close();
  }
}

function encode(content: unknown): string {
  const bytes = toBytes(content, "content");
  if (bytes.length > MAX_CONTENT_BYTES) {
    const message = `content has ${bytes.length} bytes; the limit is ${MAX_CONTENT_BYTES}`;
    throw new MessageTooLargeError(message, { kind: "too_large" });
  }
  return bytes.toString("base64");
}

function idOf(message: unknown): string {
  const id = message instanceof Object && "id" in message ? message.id : message;
  if (typeof id === "bigint" && id > 0n && id < 1n << 64n) return id.toString();
  throw new InvalidRequestError("a message must be a sent or received message, or its ID as a bigint");
}
