// Passkey sign-in and registration, and the invitation page.

// The query string is the assets' version. Without it, the browser would run console.js twice.
const shared = import(`./console.js${new URL(import.meta.url).search}`);

/** @param {string} text @returns {Uint8Array} */
const decode = (text) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));

/** @param {ArrayBuffer} bytes @returns {string} */
const encode = (bytes) =>
  btoa(String.fromCharCode(...new Uint8Array(bytes))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/**
 * Creates a passkey if the options name a user, and otherwise uses one.
 * @param {object} publicKey the server's options @returns {Promise<string>} the credential as JSON
 */
async function prompt(publicKey) {
  if (!window.PublicKeyCredential) throw new Error("This browser cannot use passkeys on this page.");
  publicKey.challenge = decode(publicKey.challenge);
  for (const item of [publicKey.user ?? [], publicKey.excludeCredentials ?? []].flat()) item.id = decode(item.id);
  let credential;
  try {
    credential = await navigator.credentials[publicKey.user ? "create" : "get"]({ publicKey });
  } catch (error) {
    if (error.name === "InvalidStateError") throw new Error("This device already has one of your passkeys. Use another device.", { cause: error });
    if (error.name === "SecurityError") throw new Error("Passkeys work only at the console's configured address.", { cause: error });
    throw new Error("The passkey prompt was canceled or failed. Try again.", { cause: error });
  }
  const response = {};
  for (const name of ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"]) {
    if (credential.response[name]) response[name] = encode(credential.response[name]);
  }
  return JSON.stringify({ id: credential.id, rawId: encode(credential.rawId), type: credential.type, response });
}

// A form with data-options gets a credential first. Then console.js posts it.
document.addEventListener("submit", async (event) => {
  const form = event.target;
  const field = form.elements.credential;
  if (!form.dataset.options || field.value || event.submitter?.name === "skip") return;
  event.preventDefault();
  event.stopPropagation();
  if (form.ariaBusy === "true") return;
  form.querySelector(".form-error")?.remove();
  form.ariaBusy = "true";
  const { post, showError } = await shared;
  try {
    const options = await post(form.dataset.options, new URLSearchParams(new FormData(form)));
    field.value = await prompt(await options.json());
  } catch (error) {
    showError(form, error.message);
  }
  form.ariaBusy = null;
  if (field.value) form.requestSubmit();
  field.value = "";
}, { capture: true });

const invitation = document.getElementById("invitation");
if (invitation) {
  window.addEventListener("hashchange", () => location.reload());
  const { post, showError } = await shared;
  try {
    const response = await post("/console/invitation/open", new URLSearchParams({ invitation: location.hash.slice(1) }));
    invitation.innerHTML = await response.text();
  } catch (error) {
    invitation.querySelector("p").remove();
    showError(invitation, error.message);
  }
}
