// Progressive enhancement: search suggestions, copy buttons, theme switching and live metrics.
"use strict";

const field = document.querySelector("#search");
const hits = document.querySelector("#hits");

document.addEventListener("keydown", (event) => {
  const busy = event.target.closest("input, textarea, select, [contenteditable]");
  if (event.key === "/" && !busy && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    field.focus();
    field.select();
  }
});

// A redirect to the sign-in page retains the link's anchor, which the server never receives.
// The sign-in links of other pages lack it too.
if (location.hash) {
  const withAnchor = (path) => (path.includes("#") ? path : path + location.hash);
  for (const input of document.querySelectorAll('main form[action^="/login"] input[name=return]')) {
    input.value = withAnchor(input.value);
  }
  for (const link of document.querySelectorAll('a[href^="/"][href*="?return="]')) {
    const query = new URLSearchParams(link.search);
    query.set("return", withAnchor(query.get("return")));
    link.search = query;
  }
}

// Commands wrap in a sidebar. An element for each one lets CSS indent its continuation lines.
for (const pre of document.querySelectorAll(".side .copy pre:not(.token)")) {
  pre.innerHTML = pre.innerHTML.replace(/.+\n?/g, '<span class="command">$&</span>');
}

// Copy buttons are created here because they require JavaScript.
for (const block of document.querySelectorAll(".copy")) {
  const button = document.createElement("button");
  button.type = "button";
  button.textContent = "Copy";
  button.addEventListener("click", async () => {
    const text = block.querySelector("pre").textContent;
    try {
      await navigator.clipboard.writeText(text);
      button.textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(block.querySelector("pre"));
      button.textContent = "Selected";
    }
    button.classList.add("done");
    setTimeout(() => {
      button.textContent = "Copy";
      button.classList.remove("done");
    }, 2000);
  });
  block.append(button);
}

for (const form of document.querySelectorAll("form.theme")) {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const theme = event.submitter.value;
    if (theme === "system") delete document.documentElement.dataset.theme;
    else document.documentElement.dataset.theme = theme;
    document.cookie = `theme=${theme}; path=/; max-age=31536000; samesite=lax`;
    for (const button of form.querySelectorAll("button")) {
      button.setAttribute("aria-pressed", String(button === event.submitter));
    }
  });
}

// Ignore a double click, whose second request would cancel the response to the first.
document.addEventListener("submit", (event) => {
  const form = event.target;
  if (event.defaultPrevented || form.getAttribute("method") !== "post") return;
  if (form.ariaBusy) return event.preventDefault();
  form.ariaBusy = "true";
  setTimeout(() => (form.ariaBusy = null), 5000); // a download leaves the page open
});

// A page from the back/forward cache sends new submissions, not repeats.
addEventListener("pageshow", (event) => {
  if (!event.persisted) return;
  for (const form of document.forms) form.ariaBusy = null;
  for (const input of document.querySelectorAll("input[name=once]")) input.value += "+";
});

// Show and focus the first error of a refused form.
const refused = document.querySelector("main[data-submitted]");
const problem = refused?.querySelector("[aria-invalid=true]") ?? refused?.querySelector(".wrong, .bad [role=alert]");
if (problem) {
  problem.closest("details")?.setAttribute("open", "");
  problem.closest("[popover]")?.showPopover();
  if (problem.tabIndex < 0) problem.tabIndex = -1;
  problem.focus();
  problem.scrollIntoView({ block: "center" });
}

// The setup page's links to other repositories retain the selected build tool and place.
for (const questions of document.querySelectorAll(".setup .questions")) {
  const retain = () => {
    for (const link of document.querySelectorAll(".side .choices a")) {
      const query = new URLSearchParams(link.search);
      for (const input of questions.querySelectorAll(":checked")) query.set(input.name, input.value);
      link.search = query;
    }
  };
  questions.addEventListener("change", retain);
  addEventListener("pageshow", retain); // after the browser has restored the selection
}

// Show the local time on hover.
for (const time of document.querySelectorAll("time[datetime]")) {
  const date = new Date(time.dateTime);
  if (!Number.isNaN(date.valueOf())) time.title = date.toLocaleString();
}

document.addEventListener("click", (event) => {
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    if (!menu.contains(event.target)) menu.open = false;
  }
});

document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    menu.open = false;
    menu.querySelector("summary").focus();
  }
});

if (field && hits) {
  let waiting = 0;
  let controller = null;
  let chosen = -1;

  const close = () => {
    hits.hidden = true;
    chosen = -1;
    field.setAttribute("aria-expanded", "false");
    field.removeAttribute("aria-activedescendant");
  };
  const choose = (index) => {
    const options = hits.querySelectorAll("[role=option]");
    if (!options.length) return;
    chosen = (index + options.length) % options.length;
    options.forEach((option, at) => option.setAttribute("aria-selected", String(at === chosen)));
    options[chosen].scrollIntoView({ block: "nearest" });
    field.setAttribute("aria-activedescendant", options[chosen].id);
  };
  const show = (found) => {
    hits.replaceChildren();
    found.forEach((hit, at) => {
      const option = document.createElement("li");
      option.id = `hit-${at}`;
      option.role = "option";
      option.ariaSelected = "false";
      option.dataset.href = hit.url;
      for (const [tag, name, text] of [
        ["span", "kind", hit.kind],
        ["strong", "", hit.title],
        ["span", "what", hit.text],
      ]) {
        const part = document.createElement(tag);
        part.className = name;
        part.textContent = text;
        option.append(part);
      }
      option.addEventListener("mousedown", (event) => {
        event.preventDefault();
        location.href = hit.url;
      });
      hits.append(option);
    });
    if (!found.length) {
      const none = document.createElement("li");
      none.className = "none";
      none.role = "option";
      none.ariaDisabled = "true";
      none.id = "hit-0";
      none.textContent = "No results";
      hits.append(none);
    }
    chosen = -1;
    hits.hidden = false;
    field.setAttribute("aria-expanded", "true");
  };
  const ask = async () => {
    const text = field.value.trim();
    if (controller) controller.abort();
    if (text.length < 2) return close();
    controller = new AbortController();
    try {
      const answer = await fetch(`/search.json?q=${encodeURIComponent(text)}`, { signal: controller.signal });
      if (answer.ok && document.activeElement === field) show(await answer.json());
    } catch (error) {
      if (error.name !== "AbortError") close();
    }
  };
  field.addEventListener("input", () => {
    clearTimeout(waiting);
    waiting = setTimeout(ask, 120);
  });
  field.addEventListener("keydown", (event) => {
    if (event.key === "Escape") close();
    if (hits.hidden) return;
    if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      event.preventDefault();
      choose(chosen + (event.key === "ArrowDown" ? 1 : -1));
    }
    if (event.key === "Enter" && chosen >= 0) {
      const option = hits.querySelectorAll("[role=option]")[chosen];
      if (option.dataset.href) {
        event.preventDefault();
        location.href = option.dataset.href;
      }
    }
  });
  field.addEventListener("blur", close);
}

// Poll with backoff, and replace the plain-text placeholder once the server has rendered it.
const follow = (wait) => {
  const rough = document.querySelector("[data-follows]");
  if (!rough || wait > 20000) return;
  setTimeout(async () => {
    try {
      const text = await (await fetch(location.href, { headers: { Accept: "text/html" } })).text();
      const page = new DOMParser().parseFromString(text, "text/html");
      const drawn = page.querySelector(rough.dataset.follows);
      if (drawn && !page.querySelector("[data-follows]")) {
        document.querySelector(rough.dataset.follows).replaceWith(drawn);
      }
    } catch {
      // The next poll retries.
    }
    follow(wait * 2);
  }, wait);
};
follow(1000);

// Refresh the home page list when a release is published.
const recent = document.querySelector("[data-newest]");
if (recent) {
  const look = async () => {
    if (document.hidden) return;
    try {
      const { newest } = await (await fetch("/recent.json")).json();
      if (newest === recent.dataset.newest) return;
      const text = await (await fetch("/", { headers: { Accept: "text/html" } })).text();
      const drawn = new DOMParser().parseFromString(text, "text/html").querySelector("[data-newest]");
      if (!drawn) return;
      recent.replaceChildren(...drawn.children);
      recent.dataset.newest = drawn.dataset.newest;
    } catch {
      // The next poll retries.
    }
  };
  setInterval(look, 10000);
  addEventListener("focus", look);
  document.addEventListener("visibilitychange", look);
}

const requestPage = (url) => fetch(url, { headers: { Accept: "text/html" }, signal: AbortSignal.timeout(8000) });

// Live updates: data-live is the event stream URL. Inside it, data-number takes text or [text, class],
// and data-share a progress fraction. The page reloads when a job ends.
for (const live of document.querySelectorAll("[data-live]")) {
  const outdated = document.getElementById("outdated");
  let stream, watchdog;
  const watch = () => {
    clearTimeout(watchdog);
    if (outdated) watchdog = setTimeout(expire, 8000);
  };
  const expire = () => {
    outdated.hidden = false;
    for (const element of live.querySelectorAll(".good[data-number]")) {
      element.classList.replace("good", "warn");
      element.textContent = "Unknown";
    }
    connect(); // an EventSource does not retry after a load balancer's error page
    // The stream also fails once the session has ended, but an EventSource reports no cause.
    requestPage(location.href).then((response) => response.redirected && location.reload(), () => {});
  };
  const connect = () => {
    stream?.close();
    stream = new EventSource(live.dataset.live);
    stream.addEventListener("message", update);
    watch();
  };
  const update = (event) => {
    if (outdated) outdated.hidden = true;
    watch();
    const values = JSON.parse(event.data);
    for (const element of live.querySelectorAll("[data-number]")) {
      const value = values[element.dataset.number];
      if (value === undefined) continue;
      const [text, kind] = Array.isArray(value) ? value : [value, ""];
      element.textContent = text;
      if (kind) element.className = kind;
    }
    for (const bar of live.querySelectorAll("[data-share]")) {
      const share = values[bar.dataset.share];
      if (typeof share === "number") bar.value = share;
    }
    if (values.ended) {
      stream.close();
      location.reload();
    }
  };
  connect();
}

// A data-refresh element is requested again, and only its changed children are replaced.
// Unlike an event stream, this continues after an error, and on any node behind a load balancer.
for (const view of document.querySelectorAll("[data-refresh]")) {
  const update = async () => {
    const response = await requestPage(view.dataset.refresh);
    if (response.redirected) return location.reload(); // the session has ended
    const page = document.createElement("template");
    page.innerHTML = await response.text();
    for (const open of view.querySelectorAll("details[open]")) page.content.getElementById(open.id)?.setAttribute("open", "");
    const fresh = [...page.content.querySelector("[data-refresh]").children];
    const controls = () => [...view.querySelectorAll("a, summary, [tabindex]")];
    const focused = controls().indexOf(document.activeElement);
    fresh.forEach((child, at) => {
      const shown = view.children[at], left = shown?.scrollLeft;
      if (!shown) view.append(child);
      else if (!shown.isEqualNode(child)) shown.replaceWith(child);
      child.scrollLeft = left;
    });
    while (view.children.length > fresh.length) view.lastElementChild.remove();
    controls()[focused]?.focus({ preventScroll: true });
  };
  const poll = async () => {
    if (!document.hidden) document.getElementById("outdated").hidden = await update().then(() => true, () => false);
    setTimeout(poll, 2000);
  };
  setTimeout(poll, 2000);
}
