"use strict";

const MINUTE = 60;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const STEPS = [1, 2, 5, 10, 15, 30].map((n) => n * MINUTE).concat([1, 2, 3, 6, 12].map((n) => n * HOUR), [1, 2, 7, 28].map((n) => n * DAY));
/** What a finger can hit, in pixels. */
const BAR = 26;
/** What a time needs below the bars. */
const TICK = 60;
/** Of the timeline, in pixels. */
let width = 0;

function buildEvents() {
	const timeline = document.getElementById("timeline");
	arrows(timeline);
	timeline.addEventListener("click", (event) => {
		const bar = event.target.closest("button");
		if (!bar) return;
		const { from, to } = bar.dataset;
		show(view.from === from && view.to === to ? { from: "", to: "" } : { from, to });
	});
	// Asked for while the page changes, the width would have it laid out twice.
	new ResizeObserver(([{ contentRect }]) => {
		width = contentRect.width;
		drawTimeline();
	}).observe(timeline.parentElement);
}

/** The events that the filters leave, but for that of the time if `time` is false. */
function happened({ time = true } = {}) {
	const find = view.find.trim().toLowerCase();
	const from = (time && Date.parse(view.from) / 1000) || -Infinity;
	const to = (time && Date.parse(view.to) / 1000) || Infinity;
	return HAPPENINGS.filter(
		(event) =>
			(!view.tenant || event.tenant === view.tenant) && (!view.warnings || event.warning) && event.time >= from && event.time < to &&
			event.words.includes(find),
	);
}

function drawEvents() {
	const found = happened();
	fillEvents(document.getElementById("happened"), found, "Events", 50);
	document.getElementById("events-shown").textContent = `${count(found.length)} of ${counted(HAPPENINGS.length, "event")}`;
	document.getElementById("warnings").checked = Boolean(view.warnings);
	drawTimeline();
}

/** Rows for events, with a caption. Where all are of one day, it stands there, and the rows have the time alone. */
function fillEvents(table, events, title, first) {
	const [newest, oldest] = [events[0], events.findLast((event) => event.time)].map((event) => clock(event?.time, 0, 10));
	const day = newest === oldest && newest !== "-";
	table.caption.textContent = `${title}${day ? ` of ${newest}` : ""}, the newest first`;
	table.classList.toggle("day", day);
	fill(table, events, (event) => happening(event, day ? 11 : 0), first);
}

/** A row for an event; its time begins at that letter. */
function happening(event, from) {
	const often = event.count > 1 ? ` (${count(event.count)} times)` : "";
	const warning = event.warning ? [make("b", { class: "warning" }, "Warning"), " "] : [];
	return make(
		"tr",
		{},
		make("td", {}, make("time", { datetime: event.time ? new Date(event.time * 1000).toISOString() : "" }, clock(event.time, from))),
		make("td", {}, others(event.object), " ", make("small", {}, event.tenant)),
		make("td", {}, ...warning, make("b", {}, others(event.reason)), " ", others(event.message), often),
	);
}

/** Bars over time; one of them shows its events only. */
function drawTimeline() {
	const timeline = document.getElementById("timeline");
	const events = happened({ time: false }).filter((event) => event.time);
	const says = document.getElementById("timeline-says");
	timeline.hidden = !events.length;
	if (!events.length) says.textContent = "No events.";
	if (!events.length || !width) return;
	const first = events.at(-1).time;
	const room = Math.max(4, Math.floor(width / BAR) - 1);
	const step = STEPS.find((seconds) => (events[0].time - first) / seconds < room - 1) ?? STEPS.at(-1);
	const start = Math.floor(first / step) * step;
	const bars = Array.from({ length: Math.floor((events[0].time - start) / step) + 1 }, () => ({ all: 0, warnings: 0 }));
	for (const event of events) {
		const bar = bars[Math.floor((event.time - start) / step)];
		bar.all += 1;
		bar.warnings += event.warning ? 1 : 0;
	}
	const most = Math.max(...bars.map((bar) => bar.all));
	timeline.replaceChildren(...bars.map((bar, at) => drawnBar(bar, start + at * step, step, most)));
	const apart = Math.ceil(TICK / (width / bars.length));
	for (let at = 0; at <= bars.length - apart; at += apart) {
		timeline.children[at].append(make("small", {}, step < DAY ? clock(start + at * step, 11, 16) : clock(start + at * step, 5, 10)));
	}
	oneStop(timeline);
	const [oldest, newest] = [events.at(-1), events[0]].map((event) => clock(event.time, 0, 16));
	const end = oldest.slice(0, 10) === newest.slice(0, 10) ? newest.slice(11) : newest;
	says.textContent = `${oldest} to ${end} UTC, at most ${count(most)} in a bar. Hatched: warnings.`;
}

function drawnBar({ all, warnings }, time, step, most) {
	const iso = (seconds) => new Date(seconds * 1000).toISOString().replace(":00.000Z", "Z");
	const label = `${clock(time, 0, 16)} to ${clock(time + step, 11, 16)}: ${counted(all, "event")}, ${counted(warnings, "warning")}`;
	const from = iso(time);
	const bar = make("button", { type: "button", title: label, "aria-label": label, tabindex: "-1", "data-from": from, "data-to": iso(time + step) });
	bar.setAttribute("aria-pressed", view.from === from);
	for (const [name, part] of [["normal", all - warnings], ["warnings", warnings]]) {
		const piece = make("span", { class: name });
		piece.style.height = `${(part / most) * 100}%`;
		bar.append(piece);
	}
	return bar;
}
