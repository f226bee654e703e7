// Behavior shared by the console's pages: relative times, amounts, forms, passkeys and live updates.

/** @param {string} text @returns {Uint8Array} */
export const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

/** @param {ArrayBuffer} bytes @returns {string} */
export const toBase64 = (bytes) => btoa(String.fromCharCode(...new Uint8Array(bytes)));

const relative = new Intl.RelativeTimeFormat("en");
const units = [["day", 86400], ["hour", 3600], ["minute", 60]];

// Relative times use the ledger's clock, which a development cluster can advance.
let clockOffset = 0;

/** @param {string | null | undefined} millis the ledger's time */
function setClock(millis) {
  if (Number(millis) > 0) clockOffset = Number(millis) - Date.now();
}

/** @param {Date} date @returns {string} */
function fromNow(date) {
  const seconds = (date.getTime() - Date.now() - clockOffset) / 1000;
  const unit = units.find(([, size]) => Math.abs(seconds) >= size);
  if (!unit) return seconds > 5 ? "in under a minute" : "just now";
  return relative.format(Math.round(seconds / unit[1]), unit[0]);
}

function showTimes() {
  for (const element of document.querySelectorAll('time[data-style="relative"]')) {
    element.title ||= element.textContent; // the time in UTC
    const text = fromNow(new Date(element.dateTime));
    if (element.textContent !== text) element.textContent = text;
  }
}

// A rounded amount has its exact value in its title. The switch in the menu, or a tap on any amount,
// shows the exact values of all.
const exactSwitch = document.getElementById("exact-amounts");
let exact = false;

function showAmounts() {
  const rounded = document.querySelectorAll("data[title]");
  for (const element of rounded) {
    element.dataset.rounded ??= element.textContent;
    const text = exact ? element.title : element.dataset.rounded;
    if (element.textContent !== text) element.textContent = text;
  }
  if (!exactSwitch) return;
  exactSwitch.hidden = rounded.length === 0;
  exactSwitch.ariaPressed = String(exact);
}

document.addEventListener("click", ({ target }) => {
  if (target !== exactSwitch && (!target.closest("data[title]") || target.closest("a, button, label, summary"))) return;
  exact = !exact;
  showAmounts();
});

function format() {
  showTimes();
  showAmounts();
}

setClock(document.body.dataset.now);
format();
setInterval(showTimes, 10_000);
new MutationObserver(format).observe(document.body, { childList: true, subtree: true });

// A button with data-copy copies the text of the element with that ID.
document.addEventListener("click", async ({ target }) => {
  const button = target.closest("[data-copy]");
  if (!button) return;
  const source = document.getElementById(button.dataset.copy);
  const label = button.querySelector("span") ?? button;
  try {
    await navigator.clipboard.writeText(source.value ?? source.textContent);
    label.textContent = "Copied";
  } catch {
    getSelection().selectAllChildren(source); // the browser refused, so the person copies it
    label.textContent = "Selected";
  }
  setTimeout(() => (label.textContent = "Copy"), 2000);
});

const unavailable = 503;

/**
 * Posts a form. Follows the console's redirects, and throws the server's message on an error.
 * @param {string} url @param {URLSearchParams} body @returns {Promise<Response>}
 */
export async function post(url, body) {
  let response;
  try {
    response = await fetch(url, { method: "POST", body, headers: { "HX-Request": "true" } });
  } catch {
    throw new Error("The console did not answer. Check the current state before you try again.", { cause: unavailable });
  }
  if (!response.ok) {
    throw Object.assign(new Error(await response.text(), { cause: response.status }), { addPasskey: response.headers.get("Creto-Add-Passkey") });
  }
  const next = response.headers.get("HX-Redirect");
  if (next) {
    location.assign(next);
    await new Promise(() => {}); // the page is being replaced
  }
  return response;
}

/**
 * Posts a confirmed plan, and repeats that through a short outage. The ledger commits each of its
 * events only once.
 * @param {string} url @param {URLSearchParams} fields @returns {Promise<Response>}
 */
async function postPlan(url, fields) {
  for (let retries = 3; ; retries--) {
    try {
      return await post(url, fields);
    } catch (error) {
      if (retries === 0 || ![502, unavailable, 504].includes(error.cause)) throw error;
      await new Promise((resolve) => setTimeout(resolve, 2000));
    }
  }
}

/**
 * Asks for a passkey's signature over a form, and adds it to the form's fields.
 * @param {string} url @param {URLSearchParams} fields @returns {Promise<boolean>} whether it confirms a plan
 */
async function sign(url, fields) {
  fields.set("passkey", "prepare");
  const prompt = await (await post(url, fields)).json();
  let credential;
  try {
    credential = await navigator.credentials.get({
      publicKey: {
        challenge: fromBase64(prompt.challenge),
        allowCredentials: (prompt.credentials ?? []).map((id) => ({ type: "public-key", id: fromBase64(id) })),
        userVerification: "required",
      },
    });
  } catch {
    throw new Error("The passkey prompt was canceled or failed, so nothing was recorded.");
  }
  const assertion = {
    CredentialID: toBase64(credential.rawId),
    AuthenticatorData: toBase64(credential.response.authenticatorData),
    ClientData: toBase64(credential.response.clientDataJSON),
    Signature: toBase64(credential.response.signature),
  };
  fields.set("passkey", JSON.stringify({ state: prompt.state, assertion }));
  return Boolean(prompt.state?.plan);
}

/** Shows an error in a form. @param {HTMLElement} form @param {string} message @param {string} [addPasskey] a link */
export function showError(form, message, addPasskey) {
  const notice = document.createElement("p");
  notice.className = "notice danger form-error";
  notice.role = "alert";
  notice.textContent = message;
  if (addPasskey) notice.append(" ", Object.assign(document.createElement("a"), { href: addPasskey, textContent: "Add a passkey" }));
  (form.querySelector("[data-errors]") ?? form).append(notice);
}

// A form with data-submit is posted in the background, so an error keeps what was typed. With
// data-submit="passkey" it is signed first. An HTML response replaces the content of data-result,
// which may contain the form. Leaving the page discards it, because it can hold a secret.
// The form is then reset, unless it has data-keep. data-confirm is a question to ask first.
document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (!("submit" in form.dataset)) return;
  event.preventDefault();
  if (form.ariaBusy === "true" || (form.dataset.confirm && !window.confirm(form.dataset.confirm))) return;
  const url = form.getAttribute("action");
  const fields = new URLSearchParams(new FormData(form, event.submitter));
  form.querySelector(".form-error")?.remove();
  form.ariaBusy = "true";
  try {
    const plan = form.dataset.submit === "passkey" && (await sign(url, fields));
    const response = await (plan ? postPlan : post)(url, fields);
    const result = document.getElementById(form.dataset.result);
    if (result) {
      result.innerHTML = await response.text();
      window.htmx.process(result);
      window.addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
      window.addEventListener("pagehide", () => result.replaceChildren());
      result.tabIndex = -1;
      result.focus();
      form.ariaBusy = null;
      if (!("keep" in form.dataset)) form.reset();
    }
  } catch (error) {
    showError(form, error.message, error.addPasskey);
  } finally {
    form.ariaBusy = null;
  }
});

// A filter form applies a changed select or checkbox at once.
document.addEventListener("change", (event) => {
  if (event.target.matches('form.filters select, .event-filters [type="checkbox"]')) event.target.form.requestSubmit();
});

// An element with data-live polls through htmx. It is replaced only if the response changed.
const lastResponses = new Map();

/** @returns {boolean} */
const submitting = () => document.querySelector('form[aria-busy="true"]') !== null;

document.addEventListener("htmx:beforeRequest", (event) => {
  const paused = document.hidden || submitting();
  if (paused && "live" in event.detail.elt.dataset) event.preventDefault();
});

// A poll that started earlier can see a form's effect. Its reload would discard the form's result.
document.addEventListener("htmx:beforeOnLoad", (event) => {
  if (submitting() && event.detail.xhr.getResponseHeader("HX-Redirect")) event.preventDefault();
});

document.addEventListener("htmx:beforeSwap", ({ detail }) => {
  if (!("live" in detail.target.dataset) || !detail.shouldSwap) return;
  const changed = lastResponses.get(detail.target.id) !== detail.serverResponse;
  detail.shouldSwap = changed || detail.target.querySelector(".outdated") !== null;
  lastResponses.set(detail.target.id, detail.serverResponse);
});

document.addEventListener("htmx:afterRequest", ({ detail }) => {
  setClock(detail.xhr.getResponseHeader("Creto-Time"));
  const notice = document.getElementById("offline");
  if (notice) notice.hidden = detail.xhr.status >= 200 && detail.xhr.status < 500;
});

// An input with data-suggest="people agents teams", or some of these, offers names as the person types.
document.addEventListener("input", async ({ target }) => {
  if (!target.dataset.suggest) return;
  const q = target.value;
  target.setAttribute("list", "suggestions");
  const url = `${target.list.dataset.url}?${new URLSearchParams({ kind: target.dataset.suggest, q })}`;
  const names = await fetch(url).then((response) => response.json()).catch(() => []);
  if (target.value === q && target === document.activeElement) target.list.replaceChildren(...names.map((name) => new window.Option(name)));
});
document.addEventListener("focusout", () => document.getElementById("suggestions")?.replaceChildren());
