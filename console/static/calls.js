// Selection on the page of unresolved calls.

const form = document.getElementById("resolution");
const all = document.getElementById("select-all");
const boxes = [...document.querySelectorAll('.calls input[name="call"]')];

function showSelection() {
  const count = boxes.filter((box) => box.checked).length;
  all.checked = count === boxes.length;
  all.indeterminate = count > 0 && count < boxes.length;
  document.getElementById("selected").textContent = `${count} selected`;
}

if (form) {
  showSelection();
  document.addEventListener("input", ({ target }) => {
    if (target === all) for (const box of boxes) box.checked = all.checked;
    else if (target.form !== form) return;
    showSelection();
    document.getElementById("review").replaceChildren(); // it describes the earlier choice
  });
}
