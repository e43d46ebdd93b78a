// Refreshes the page in place. The server renders all HTML; this script swaps it in, and sends
// the one action.
"use strict";

const TIMEOUT_MS = 15000;

function schedule() {
  const seconds = Number(document.body.dataset.refresh);
  if (seconds) setTimeout(refresh, seconds * 1000);
}

function refresh() {
  if (document.hidden) return schedule();
  // Unlike DOMParser, XMLHttpRequest parses HTML without passing it through a string.
  const request = new XMLHttpRequest();
  request.open("GET", location.href);
  request.responseType = "document";
  request.timeout = TIMEOUT_MS;
  request.onloadend = () => {
    const main = request.response?.querySelector("main");
    if (main && main.className !== document.querySelector("main").className) return location.reload();
    document.body.classList.toggle("offline", !main);
    if (main) {
      document.title = request.response.title;
      update(document.querySelector("main"), main);
    }
    schedule();
  };
  request.send();
}

// Changes only what differs, so that focus, tooltips and selected text survive.
function update(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (!shown.hasChildNodes() || !shown.cloneNode().isEqualNode(fresh.cloneNode())) {
    return shown.replaceWith(fresh);
  }
  const before = [...shown.childNodes];
  const after = [...fresh.childNodes];
  after.forEach((child, at) => (at < before.length ? update(before[at], child) : shown.append(child)));
  before.slice(after.length).forEach((child) => child.remove());
}

function cancel(event) {
  const button = event.target.closest("button[data-pid]");
  if (!button || !confirm(button.dataset.question)) return;
  const request = new XMLHttpRequest();
  request.open("POST", "/ui/cancel");
  request.setRequestHeader("Phantom-Console", "1");
  request.responseType = "document";
  request.timeout = TIMEOUT_MS;
  request.onloadend = () => {
    const refusal = request.response?.querySelector("h1")?.textContent;
    if (request.status !== 200) alert(refusal ?? "The node has not answered. The outcome is unknown.");
  };
  request.send(JSON.stringify({ pid: Number(button.dataset.pid), terminate: "terminate" in button.dataset }));
}

document.addEventListener("click", cancel);
schedule();
