"use strict";

/** An element with attributes and children; text is never read as HTML. */
function make(tag, attributes = {}, ...children) {
	const made = document.createElement(tag);
	for (const [name, value] of Object.entries(attributes)) {
		if (value !== false) made.setAttribute(name, value === true ? "" : value);
	}
	made.append(...children);
	return made;
}

/** A shape for those who see, and a word for those who don't. */
function sign(look) {
	const shape = { wrong: "✕", changing: "…", unknown: "?", waiting: "‖", fine: "✓" }[look];
	return make("span", { class: `sign ${look}`, role: "img", "aria-label": look }, shape);
}

/** A text of others beside ours; should it run from right to left, ours does not. */
function others(text) {
	return /^[ -~]*$/.test(text) ? text : make("bdi", {}, text);
}

/** A sentence, in which what stands between backticks is code; a command can be copied. */
function sentence(text) {
	return text.split(/`([^`]+)`/).flatMap((part, odd) => {
		if (odd % 2 === 0) return part ? [part] : [];
		const code = make("code", {}, part);
		return [code, ...copier(code)];
	});
}

/** A button that copies a command; none for a mere name, nor for what has characters that nobody sees. */
function copier(code) {
	const text = code.textContent;
	if (!text.includes(" ") || /\p{C}/u.test(text)) return [];
	const button = make("button", { type: "button", class: "copy", "aria-live": "polite" }, "Copy");
	button.addEventListener("click", async () => {
		try {
			await navigator.clipboard.writeText(text);
			button.textContent = "Copied";
		} catch {
			getSelection().selectAllChildren(code);
			button.textContent = "Selected: press Ctrl+C";
		}
	});
	button.addEventListener("blur", () => (button.textContent = "Copy"));
	return [" ", button];
}

/** Rows for the first of many items, and a button that brings more. */
function fill(table, items, row, first) {
	const body = table.tBodies[0];
	body.replaceChildren(...items.slice(0, first).map(row));
	if (table.nextElementSibling?.matches(".more")) table.nextElementSibling.remove();
	table.hidden = items.length === 0;
	if (items.length <= first) return;
	const more = make("button", { type: "button", class: "more" });
	const label = () => {
		const left = items.length - body.rows.length;
		more.textContent = `Show ${count(Math.min(left, 500))} more of ${count(left)}`;
	};
	more.addEventListener("click", () => {
		const there = body.rows.length;
		body.append(...items.slice(there, there + 500).map(row));
		if (body.rows.length === items.length) more.remove();
		else label();
		body.rows[there].tabIndex = -1;
		body.rows[there].focus();
	});
	label();
	table.after(more);
}

const COUNT = new Intl.NumberFormat("en");

function count(number) {
	return COUNT.format(number);
}

/** Such as "1 event" and "1,000 events". */
function counted(number, thing) {
	return `${count(number)} ${thing}${number === 1 ? "" : "s"}`;
}

/** A time in seconds as the clusters' logs have it, in UTC; `from` and `to` cut it. */
function clock(seconds, from = 0, to = 19) {
	return seconds ? new Date(seconds * 1000).toISOString().replace("T", " ").slice(from, to) : "-";
}

/** Makes many things one stop of the Tab key; arrows, Home and End go from one to the other. */
function arrows(place) {
	place.addEventListener("focusin", (event) => oneStop(place, event.target));
	place.addEventListener("keydown", (event) => {
		const all = stops(place);
		const here = all.indexOf(event.target);
		const next = {
			ArrowRight: () => all[here + 1],
			ArrowLeft: () => all[here - 1],
			ArrowDown: () => beyond(all.slice(here + 1), event.target),
			ArrowUp: () => beyond(all.slice(0, here).reverse(), event.target),
			Home: () => all[0],
			End: () => all.at(-1),
		}[event.key];
		if (here < 0 || !next || event.ctrlKey || event.altKey || event.metaKey) return;
		event.preventDefault();
		next()?.focus();
	});
}

function stops(place) {
	return [...place.querySelectorAll("[tabindex]")].filter((stop) => !stop.closest("[hidden]"));
}

/** Tab comes to one of them: to `wanted`, or else to where it came before, or to the first. */
function oneStop(place, wanted) {
	const all = stops(place);
	const before = place.querySelectorAll("[tabindex='0']");
	const chosen = wanted ?? all.find((stop) => stop.tabIndex === 0) ?? all[0];
	for (const stop of before) stop.tabIndex = -1;
	if (chosen) chosen.tabIndex = 0;
}

/** Of things that follow in one direction: in the next line, that which is nearest to `from`. */
function beyond(others, from) {
	const { left, top } = from.getBoundingClientRect();
	const places = others.map((stop) => ({ stop, at: stop.getBoundingClientRect() }));
	const line = places.find(({ at }) => Math.abs(at.top - top) > 2)?.at.top;
	const inLine = places.filter(({ at }) => at.top === line);
	inLine.sort((one, other) => Math.abs(one.at.left - left) - Math.abs(other.at.left - left));
	return inLine[0]?.stop;
}
