// Selection in the approval queue. A selected row stays as it was through live updates, so a bulk
// decision covers what the person selected and not what arrived later.

const boxes = () => [...document.querySelectorAll('#queue [name="ballot"]')];
const selected = () => boxes().filter((box) => box.checked);

function showSelection() {
  const count = selected().length;
  const status = document.getElementById("selected");
  if (status && status.textContent !== `${count} selected`) status.textContent = `${count} selected`;
  const all = document.getElementById("select-all");
  if (!all) return;
  all.checked = count > 0 && count === boxes().length;
  all.indeterminate = count > 0 && !all.checked;
}

document.addEventListener("change", ({ target }) => {
  if (target.id === "select-all") for (const box of boxes()) box.checked = target.checked;
  showSelection();
});

// An approval opens the review page, so console.js must not sign and post it.
document.addEventListener("submit", (event) => {
  if (event.submitter?.id === "review-selected") event.stopPropagation();
}, { capture: true });

let kept = [];
let focused = "";

document.addEventListener("htmx:beforeSwap", () => {
  kept = selected().map((box) => box.closest("tr").cloneNode(true));
  focused = document.activeElement.closest("#queue") ? document.activeElement.id : "";
});

document.addEventListener("htmx:afterSwap", ({ target }) => {
  if (target.id !== "queue") return;
  for (const row of kept) {
    const fresh = document.getElementById(row.id);
    const ballot = fresh?.querySelector('[name="ballot"]');
    if (ballot?.value === row.querySelector('[name="ballot"]').value) {
      ballot.checked = true;
      continue;
    }
    row.classList.add("outdated");
    if (fresh) fresh.replaceWith(row);
    else target.querySelector("tbody").append(row);
  }
  document.getElementById(focused)?.focus({ preventScroll: true });
  showSelection();
});

showSelection();
