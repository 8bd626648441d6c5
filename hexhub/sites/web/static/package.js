// Progressive enhancement for package pages: checksum copying, file search, the sidebar and lazy diffs.
"use strict";

for (const sum of document.querySelectorAll(".sum")) {
  const value = sum.querySelector("code").textContent;
  const label = `Copy ${sum.querySelector("summary").textContent}`;
  const button = document.createElement("button");
  button.type = "button";
  button.className = "sum-copy";
  button.textContent = label;
  button.title = value;
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(value);
    } catch {
      // The clipboard API requires a secure context, so fall back to showing the value.
      button.replaceWith(sum);
      sum.open = true;
      getSelection().selectAllChildren(sum.querySelector("code"));
      return;
    }
    button.textContent = "Copied";
    button.classList.add("done");
    setTimeout(() => {
      button.textContent = label;
      button.classList.remove("done");
    }, 2000);
  });
  sum.replaceWith(button);
}

const finder = document.querySelector(".finder");
if (finder) {
  const input = finder.querySelector("input");
  const results = finder.dataset.results;
  // Without a search, the server would return the Files tab's tree instead of the sidebar's.
  const initial = input.defaultValue ? null : document.querySelector(results);
  let waiting = 0;
  let controller = null;
  const find = async () => {
    if (controller) controller.abort();
    controller = new AbortController();
    if (initial && !input.value.trim()) return document.querySelector(results).replaceWith(initial);
    const address = new URL(finder.action);
    if (input.value.trim()) address.searchParams.set("find", input.value);
    try {
      const answer = await fetch(address, { headers: { Accept: "text/html" }, signal: controller.signal });
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      const found = page.querySelector(results);
      if (found) document.querySelector(results).replaceWith(found);
    } catch {
      // A newer search aborted this request, or the hub is unavailable.
    }
  };
  input.addEventListener("input", () => {
    clearTimeout(waiting);
    waiting = setTimeout(find, 150);
  });
}

// Scroll the sidebar to the current file, without moving the page.
const sidebar = document.querySelector(".sidebar");
const current = sidebar?.querySelector("[aria-current]");
if (current && current.offsetTop > sidebar.clientHeight * 0.75) {
  sidebar.scrollTop = current.offsetTop - sidebar.clientHeight / 2;
}

// Load large diffs when they are expanded.
for (const file of document.querySelectorAll("details.file:has(.later)")) {
  file.addEventListener("toggle", async () => {
    const link = file.querySelector(".later a");
    if (!file.open || !link) return;
    link.textContent = "Loading diff…";
    try {
      const answer = await fetch(link.href, { headers: { Accept: "text/html" } });
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      const drawn = page.querySelector("details.file .code");
      if (drawn) return file.querySelector(".code").replaceWith(drawn);
    } catch {
      // The link remains as a fallback.
    }
    link.textContent = "Load diff";
  });
}
