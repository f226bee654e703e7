// The policy editor: line numbers, links to errors, and a draft that survives a reload or a sign-in.

const editor = document.getElementById("editor");
const draftKey = `policy-draft:${location.pathname.split("/")[3]}`; // one for each tenant

// A result no longer describes its form once the form changes. A conflict stays, to be copied from.
document.addEventListener("input", ({ target }) => {
  const result = document.getElementById(target.form?.dataset.clears);
  if (!result) return;
  if (target.form === editor) result.querySelector("form")?.remove();
  else result.replaceChildren();
});

/** @param {HTMLTextAreaElement} area */
function numberLines(area) {
  const count = area.value.split("\n").length;
  area.rows = Math.max(count, 2);
  area.previousElementSibling.textContent = Array.from({ length: count }, (_, i) => i + 1).join("\n");
}

/** Selects a line, counted from 1. @param {HTMLTextAreaElement} area @param {number} line */
function selectLine(area, line) {
  const lines = area.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  area.focus({ preventScroll: true });
  area.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
  const offset = (area.clientHeight * line) / area.rows;
  window.scrollBy(0, area.getBoundingClientRect().top + offset - window.innerHeight / 2);
}

function saveDraft() {
  sessionStorage.setItem(draftKey, JSON.stringify({ person: editor.dataset.person, fields: Object.fromEntries(new FormData(editor)) }));
}

function restoreDraft() {
  const draft = JSON.parse(sessionStorage.getItem(draftKey));
  if (draft?.person !== editor.dataset.person) return;
  const fields = Object.entries(draft.fields);
  if (fields.every(([name, value]) => name === "base" || editor.elements[name].value === value)) return;
  for (const [name, value] of fields) editor.elements[name].value = value;
  document.getElementById("restored").hidden = false;
  for (const notice of document.querySelectorAll("#allowed, #starter")) notice.remove(); // they describe the text that was replaced
}

if (editor) {
  editor.addEventListener("input", ({ target }) => {
    numberLines(target);
    saveDraft();
  });
  document.addEventListener("click", (event) => {
    const { id, dataset, hash } = event.target;
    if (id === "discard") {
      sessionStorage.removeItem(draftKey);
      location.assign(location.pathname + location.search);
    } else if (dataset.base) {
      editor.elements.base.value = dataset.base;
      saveDraft();
      editor.requestSubmit();
    } else if (Number(dataset.line)) {
      event.preventDefault();
      selectLine(editor.elements[hash.slice(1)], Number(dataset.line));
    }
  });
  restoreDraft();
  for (const area of editor.querySelectorAll("textarea")) numberLines(area);
  document.querySelector("#allowed a")?.click();
} else if (document.getElementById("current-policy") && document.querySelector("main > .notice.success")) {
  sessionStorage.removeItem(draftKey); // it was just published
}
