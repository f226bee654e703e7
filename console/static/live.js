// Refreshes a data-live region when the ledger commits something that concerns the person. A visible
// tab holds one request open, and a hidden tab sends nothing. The region is patched in place, so focus,
// typed text and open details stay.

const region = document.querySelector("[data-changes]");
const minPause = 300; // ms between refreshes; a slow page pauses for twice its time
const maxAge = 60_000; // ms, for what changes without such a commit
const restRatio = 60; // after a first burst, a tab rests this many times as long as it refreshes

/** @param {number} ms @returns {Promise<void>} */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Makes a node's children equal to those of another. @param {Element} current @param {Element} fresh */
function patch(current, fresh) {
  const keys = new Set([...fresh.children].map((child) => child.id));
  for (const child of [...current.children]) if (child.id && !keys.has(child.id)) child.remove();
  let at = current.firstChild;
  for (const wanted of [...fresh.childNodes]) {
    let node = wanted.id ? [...current.children].find((child) => child.id === wanted.id) : at?.id ? null : at;
    if (node?.nodeName === wanted.nodeName) update(node, wanted);
    else node = wanted;
    if (node === at) at = at.nextSibling;
    else current.insertBefore(node, at);
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

/** @param {Node} node @param {Node} wanted */
function update(node, wanted) {
  if (!(node instanceof Element)) {
    if (node.nodeValue !== wanted.nodeValue) node.nodeValue = wanted.nodeValue;
    return;
  }
  // console.js has rewritten a time's text, and a field holds what the person typed.
  if (node.matches("time") ? node.dateTime === wanted.dateTime : node.matches("input, select, textarea")) return;
  for (const name of node.getAttributeNames()) if (name !== "open" && !wanted.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  patch(node, wanted);
}

region?.addEventListener("htmx:beforeSwap", (event) => {
  event.stopPropagation();
  if (!event.detail.shouldSwap) return;
  event.detail.shouldSwap = false;
  const page = new DOMParser().parseFromString(event.detail.serverResponse, "text/html");
  const focused = document.activeElement;
  for (const id of [region.id, "kill-switch"]) {
    const [current, fresh] = [document.getElementById(id), page.getElementById(id)];
    if (current && fresh) patch(current, fresh);
  }
  if (focused.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true }); // its row has moved
  region.dispatchEvent(new CustomEvent("htmx:afterSwap", { bubbles: true }));
});

/** Refreshes the region. @returns {Promise<boolean>} false if it must be tried again */
function refresh() {
  return new Promise((resolve) => {
    const done = ({ detail }) => resolve(detail.xhr.status >= 200 && detail.xhr.status < 500 && detail.xhr.status !== 429);
    region.addEventListener("htmx:afterRequest", done, { once: true });
    htmx.trigger(region, "refresh");
    if (!region.classList.contains("htmx-request")) resolve(false); // console.js has paused it
  });
}

async function follow() {
  let after = region.dataset.after;
  let refreshed = Date.now();
  let rested = 0;
  for (;;) {
    while (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
    const response = await fetch(`${region.dataset.changes}?after=${after}&region=${region.id}`, { headers: { "HX-Request": "true" } }).catch(() => null);
    const next = response?.status === 200 ? await response.text().catch(() => after) : after;
    const idle = response?.status === 204 && !response.headers.has("HX-Redirect");
    if (idle && Date.now() - refreshed < maxAge) continue;
    // After a failure, the refresh shows the offline notice or leads to the sign-in page.
    refreshed = Date.now();
    const ok = await refresh();
    if (ok) after = next;
    if (ok) rested = Math.max(rested, refreshed - maxAge) + Math.min(maxAge, restRatio * (Date.now() - refreshed));
    await sleep(ok && (idle || response?.status === 200) ? Math.max(minPause, 2 * (Date.now() - refreshed), rested - Date.now()) : 3000);
  }
}

if (region) window.addEventListener("load", follow);
