// Resolves client options, environment variables and credential files.

import { readFileSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";

import { ConfigurationError } from "./errors.js";
import { Fields } from "./fields.js";
import { formatId, ID_PATTERN } from "./ids.js";
import { parseKeyFile, type SigningKey } from "./key.js";
import { checkOptions, type Schema } from "./options.js";
import type { ClientOptions } from "./types.js";

const MAX_FILE_BYTES = 1 << 20;
/** Node fires longer timers at once. */
export const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export const READ_TOKEN_PREFIX = "creto-read-";

const OPTIONS: Schema<ClientOptions> = {
  urls: "urls", token: "string", agent: "string", sign: "boolean", tenant: "string", account: "string",
  caFile: "string", keyDir: "string", timeoutMs: "number", attemptTimeoutMs: "number",
};

/** The account and delegation that a caller spends under. */
export interface Scope {
  account: string;
  linkId: string;
}

/** The source of a workload's JWT: a file, or the GitHub Actions runner. */
export type JwtSource = { file: string } | { url: URL; bearer: string };

/** What is exchanged for a token: a JWT, or the token of a sub-agent's parent with what it asks for. */
export type Workload = JwtSource | { parentToken: () => Promise<string>; form: Record<string, string> };

export interface Config {
  urls: string[];
  /** The first token. Empty with a workload. */
  token: string;
  tokenFile?: string;
  workload?: Workload;
  /** An ID, or "-" for the token's tenant. */
  tenant: string;
  account: string | undefined;
  agent: (Scope & { key: SigningKey | undefined }) | undefined;
  ca: string | undefined;
  timeoutMs: number;
  attemptTimeoutMs: number;
}

export function resolveConfig(options: ClientOptions): Config {
  checkOptions(options, OPTIONS, ConfigurationError);
  const urls = parseUrls(options.urls ?? env("CRETO_API_URL") ?? []);
  const account = options.account === undefined ? undefined : checkId(options.account, "account");
  const tenant = (): string => checkId(options.tenant ?? env("CRETO_TENANT"), "tenant (or CRETO_TENANT)");
  if (options.sign && options.agent === undefined) {
    throw new ConfigurationError("sign requires agent, the name of the agent whose key signs");
  }
  const files = options.agent === undefined ? undefined : agentFiles(options.agent, tenant(), options.keyDir);
  const given = options.token ?? (files ? readText(`${files}.token`, true) : env("CRETO_TOKEN"));
  const credentials = given === undefined ? credentialsFromEnv() : { token: checkToken(given) };
  const needsTenant = options.tenant !== undefined || "workload" in credentials || credentials.token.startsWith(READ_TOKEN_PREFIX);
  const agent = files === undefined ? undefined : readAgent(files, tenant(), options.sign ?? false);
  const caFile = options.caFile ?? env("CRETO_CA");
  const usesTls = urls.some((url) => url.startsWith("https:"));
  return {
    urls,
    ...credentials,
    tenant: needsTenant ? tenant() : "-",
    account,
    agent: agent && { ...agent, account: account ?? agent.account },
    ca: usesTls && caFile !== undefined ? readText(caFile) : undefined,
    timeoutMs: checkTimeout(options.timeoutMs ?? 30_000, "timeoutMs"),
    attemptTimeoutMs: checkTimeout(options.attemptTimeoutMs ?? 10_000, "attemptTimeoutMs"),
  };
}

/** Treats an empty variable as unset, as the CLI does. */
export function env(name: string): string | undefined {
  return process.env[name] || undefined;
}

function parseUrls(urls: string | readonly string[]): string[] {
  const list = typeof urls === "string" ? urls.split(",") : urls;
  if (list.length === 0) {
    throw new ConfigurationError("no node URL", { hint: "pass urls or set CRETO_API_URL" });
  }
  // Errors give the position, because a malformed URL can hold a password.
  return list.map((text, i) => parseUrl(text, `node URL ${i + 1}`));
}

/** Returns a base URL that may be sent a token. */
export function parseUrl(text: string, name: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search || url.hash) {
    throw new ConfigurationError(`${name} must have the form https://HOST:PORT`);
  }
  if (url.protocol === "http:" && !isLoopback(url)) {
    throw new ConfigurationError(`${name}, ${url.origin}, would send the token unencrypted`, {
      hint: "use https, or http on loopback only",
    });
  }
  // creto dev prints URLs with /v1, which request paths add again.
  return url.origin + url.pathname.replace(/\/+$/, "").replace(/\/v1$/, "");
}

function isLoopback(url: URL): boolean {
  return /^(localhost|\[::1\]|127(\.\d+){3})$/.test(url.hostname);
}

function checkId(id: string | undefined, name: string): string {
  if (id === undefined || !ID_PATTERN.test(id)) {
    throw new ConfigurationError(`${name} must be an ID of 26 letters and digits, as the CLI prints it`);
  }
  return id;
}

export function checkTimeout(ms: number, name: string): number {
  if (!Number.isFinite(ms) || ms <= 0 || ms > MAX_TIMEOUT_MS) {
    throw new ConfigurationError(`${name} must be a number above 0 and at most ${MAX_TIMEOUT_MS}`);
  }
  return ms;
}

function credentialsFromEnv(): Pick<Config, "token" | "tokenFile" | "workload"> {
  const tokenFile = env("CRETO_TOKEN_FILE");
  if (tokenFile) return { token: checkToken(readText(tokenFile)), tokenFile: resolve(tokenFile) };
  const file = env("CRETO_IDENTITY_TOKEN_FILE");
  if (file) return { token: "", workload: { file: resolve(file) } };
  const audience = env("CRETO_IDENTITY_AUDIENCE");
  if (audience) return { token: "", workload: githubActions(audience) };
  throw new ConfigurationError("no token", {
    hint: "pass token or agent, or set CRETO_TOKEN or CRETO_TOKEN_FILE, or CRETO_IDENTITY_TOKEN_FILE for a workload",
  });
}

function githubActions(audience: string): Workload {
  const [text, bearer] = [env("ACTIONS_ID_TOKEN_REQUEST_URL"), env("ACTIONS_ID_TOKEN_REQUEST_TOKEN")];
  if (!text || !bearer) {
    throw new ConfigurationError("CRETO_IDENTITY_AUDIENCE is set, but GitHub Actions offers no ID token", {
      hint: "give the job the permission id-token: write",
    });
  }
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || (url.protocol !== "https:" && (url.protocol !== "http:" || !isLoopback(url)))) {
    throw new ConfigurationError("ACTIONS_ID_TOKEN_REQUEST_URL is not an https URL");
  }
  url.searchParams.set("audience", audience);
  return { url, bearer };
}

export function checkToken(text: string): string {
  const token = text.trim();
  if (!/^[\x21-\x7e]{1,512}$/.test(token)) {
    throw new ConfigurationError("the token is empty or malformed", {
      hint: "use one from creto agent create or creto token create",
    });
  }
  return token;
}

/** Returns the path of an agent's credential files, without the extension. */
function agentFiles(name: string, tenant: string, keyDir: string | undefined): string {
  if (!/^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]{0,59}$/u.test(name)) {
    throw new ConfigurationError("agent must be a name of up to 60 letters, digits, '.', '_' or '-'");
  }
  return join(keyDir ?? env("CRETO_KEY_DIR") ?? join(userConfigDir(), "creto", "keys"), tenant, name);
}

/** Matches Go's os.UserConfigDir, which the CLI uses. */
function userConfigDir(): string {
  if (process.platform === "win32") return env("APPDATA") ?? join(homedir(), "AppData", "Roaming");
  if (process.platform === "darwin") return join(homedir(), "Library", "Application Support");
  return env("XDG_CONFIG_HOME") ?? join(homedir(), ".config");
}

function readAgent(files: string, tenant: string, sign: boolean): Config["agent"] {
  const { id, ...scope } = readAgentRecord(`${files}.json`);
  if (!sign) return { ...scope, key: undefined };
  const path = `${files}.key`;
  const key = parseKeyFile(readText(path), path);
  if (process.platform !== "win32" && (statSync(path).mode & 0o077) !== 0) {
    throw new ConfigurationError(`key file ${path} is readable by other users`, { hint: "run chmod 600 on it" });
  }
  if (formatId(key.owner) !== id || formatId(key.tenant) !== tenant) {
    throw new ConfigurationError(`key file ${path} belongs to another agent or tenant`);
  }
  return { ...scope, key };
}

function readAgentRecord(path: string): Scope & { id: string } {
  const text = readText(path, true);
  try {
    const record = Fields.fromJson(text);
    const [id, account, linkId] = [record.text("id"), record.text("account"), record.text("link_id")];
    if (ID_PATTERN.test(account) && /^[0-9a-f]{64}$/.test(linkId)) return { id, account, linkId };
  } catch {
    // Reported below.
  }
  throw new ConfigurationError(`${path} is damaged or incomplete`, { hint: "run creto agent create again" });
}

export function readText(path: string, isAgentFile = false): string {
  let reason = "larger than 1 MiB";
  try {
    if (statSync(path).size <= MAX_FILE_BYTES) return readFileSync(path, "utf8").trim();
  } catch (error) {
    // The original error is not kept as the cause: its path is not redacted.
    reason = (error as NodeJS.ErrnoException).code ?? "unknown error";
  }
  if (isAgentFile && reason === "ENOENT") {
    throw new ConfigurationError(`cannot find the agent's credentials: ${path} does not exist`, {
      hint: "check the agent's name, and set keyDir or CRETO_KEY_DIR to the directory that `creto agent create` used",
    });
  }
  throw new ConfigurationError(`cannot read ${path}: ${reason}`);
}
