"use strict";

/** What is filtered, sorted and open. The location's hash has it, so that a link shows another person the same. */
const NOTHING = { find: "", tenant: "", state: "", sort: "", warnings: "", from: "", to: "", dpu: "" };
let view = { ...NOTHING };

/** What draws a part of the page, with the names in `view` that it depends upon. */
const PARTS = [];

/** Change what is shown. `step`: the browser's Back undoes it. */
function show(change, { step = false } = {}) {
	const wanted = { ...view, ...change };
	const words = new URLSearchParams(Object.entries(wanted).filter(([, value]) => value)).toString();
	if (location.hash.slice(1) !== words) history[step ? "pushState" : "replaceState"](null, "", `#${words}`);
	draw(wanted);
}

function draw(wanted) {
	const before = view;
	view = wanted;
	for (const { part, of } of PARTS) {
		if (of.some((name) => before[name] !== view[name])) part();
	}
}

function drawAll() {
	view = asked(location.hash);
	for (const { part } of PARTS) part();
}

function asked(hash) {
	const given = Object.fromEntries(new URLSearchParams(hash.slice(1)));
	return Object.fromEntries(Object.keys(NOTHING).map((name) => [name, given[name] ?? ""]));
}

/** Every link within the page: to a DPU, which opens over what is there; to a filter, which replaces the others; to a part. */
function follow(event) {
	const link = event.target.closest("a[href^='#']");
	if (!link || event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
	event.preventDefault();
	const hash = link.getAttribute("href");
	if (!hash.includes("=")) {
		document.getElementById(hash.slice(1)).focus();
		return;
	}
	const wanted = asked(hash);
	if (wanted.dpu) {
		show({ dpu: wanted.dpu }, { step: true });
	} else {
		show({ ...wanted, sort: view.sort }, { step: true });
		document.getElementById("fleet").focus();
	}
}
