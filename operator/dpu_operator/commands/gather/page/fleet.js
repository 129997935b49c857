"use strict";

const WORST_FIRST = Object.keys(WORDS).toReversed();
const COLUMNS = {
	state: {
		title: "State",
		of: ({ how, links, broken }) => `${WORST_FIRST.indexOf(how)}, ${links.indexOf(broken)}, ${says(broken)}`,
	},
	dpu: { title: "DPU", of: (dpu) => dpu.name },
	host: { title: "Host", of: (dpu) => dpu.host },
	...(SEVERAL && { tenant: { title: "Tenant", of: (dpu) => dpu.tenant } }),
	release: { title: "Release", of: (dpu) => dpu.release },
};
const ORDER = new Intl.Collator("en", { numeric: true }).compare;
/** Each order is made once: comparing names as people do is slow. */
const SORTED = new Map();
/** The links' names, the first cause first. */
const CHAIN = [...new Set(DPUS.flatMap((dpu) => dpu.links.map((link) => link.name)))];
const MARKS = new Map();

/** The DPUs that the filters leave, but for that of the state if `state` is false. */
function matching({ state = true } = {}) {
	const find = view.find.trim().toLowerCase();
	return sorted().filter(
		(dpu) => (!view.tenant || dpu.tenant === view.tenant) && dpu.words.includes(find) && (!state || inState(dpu)),
	);
}

/** `well`, `unwell`, another state, the first broken link, or that and its reason: agent:NotReported. */
function inState({ how, broken }) {
	const whole = { fine: "well", wrong: "unwell" }[how] ?? how;
	return ["", whole, broken?.name, broken && `${broken.name}:${broken.reason}`].includes(view.state);
}

function sorted() {
	const column = view.sort.replace(/^-/, "");
	const by = Object.hasOwn(COLUMNS, column) ? column : "state";
	if (!SORTED.has(by)) {
		const keyed = DPUS.map((dpu) => ({ dpu, key: COLUMNS[by].of(dpu) }));
		SORTED.set(by, keyed.sort((one, other) => ORDER(one.key, other.key)).map(({ dpu }) => dpu));
	}
	return view.sort.startsWith("-") ? SORTED.get(by).toReversed() : SORTED.get(by);
}

function buildFleet() {
	const steps = CHAIN.map((name) => {
		const button = make("button", { type: "button", value: name }, make("b", { class: "mark" }, name[0].toUpperCase()), ` ${name} `);
		button.append(make("span"));
		return make("li", {}, button);
	});
	const chain = document.getElementById("chain");
	chain.replaceChildren(...steps);
	chain.addEventListener("click", (event) => {
		const button = event.target.closest("button");
		if (button) show({ state: view.state === button.value ? "" : button.value });
	});
	const heads = Object.entries(COLUMNS).map(([name, { title }]) => {
		const button = make("button", { type: "button" }, title);
		button.addEventListener("click", () => show({ sort: view.sort === name || (!view.sort && name === "state") ? `-${name}` : name }));
		return make("th", { scope: "col", class: name, "data-column": name }, button);
	});
	document.querySelector("#dpus thead tr").replaceChildren(...heads);
	const names = [...new Set([...DATA.tenants, ...DPUS.map((dpu) => dpu.tenant)])];
	const picture = document.getElementById("picture");
	picture.replaceChildren(...names.map(pictured));
	arrows(picture);
}

/** A tenant with a mark for each of its DPUs. */
function pictured(name) {
	const own = DPUS.filter((dpu) => dpu.tenant === name).sort((one, other) => ORDER(one.name, other.name));
	const marks = own.map((dpu) => {
		const label = `${dpu.name}, ${dpu.how === "changing" ? "changing, " : ""}${says(dpu.broken)}`;
		const mark = make(
			"a",
			{ class: `mark ${dpu.how}`, href: placeOf(dpu), title: label, "aria-label": label, tabindex: "-1" },
			dpu.broken ? dpu.broken.name[0].toUpperCase() : "",
		);
		MARKS.set(dpu, mark);
		return mark;
	});
	const title = make("h3", {}, name, " ", make("small", {}, states(own)));
	return make("section", { "aria-label": name, "data-tenant": name }, title, make("div", {}, ...marks));
}

/** How many DPUs are in each state. */
function states(dpus) {
	const parts = Object.entries(WORDS).map(([how, words]) => [dpus.filter((dpu) => dpu.how === how).length, words]);
	return parts.filter(([number]) => number).map(([number, words]) => `${count(number)} ${words}`).join(", ") || "no DPU";
}

function drawFleet() {
	const found = matching();
	fill(document.getElementById("dpus"), found, row, 50);
	for (const head of document.querySelectorAll("#dpus th[data-column]")) {
		const current = (view.sort || "state").replace(/^-/, "") === head.dataset.column;
		if (current) head.setAttribute("aria-sort", view.sort.startsWith("-") ? "descending" : "ascending");
		else head.removeAttribute("aria-sort");
	}
	document.getElementById("dpus-shown").textContent = `${count(found.length)} of ${counted(DPUS.length, "DPU")}`;
	const shown = new Set(found);
	for (const [dpu, mark] of MARKS) {
		if (mark.hidden === shown.has(dpu)) mark.hidden = !mark.hidden;
	}
	const filtered = view.find || view.state;
	for (const tenant of document.querySelectorAll("#picture > section")) {
		const away = view.tenant && view.tenant !== tenant.dataset.tenant;
		tenant.hidden = away || (filtered && !tenant.querySelector(".mark:not([hidden])"));
	}
	oneStop(document.getElementById("picture"));
	drawChain();
}

/** How many DPUs have each link as their first broken one. */
function drawChain() {
	const here = matching({ state: false });
	for (const button of document.querySelectorAll("#chain button")) {
		const broken = here.filter((dpu) => dpu.broken?.name === button.value);
		button.querySelector("span").textContent = broken.length ? count(broken.length) : "";
		const how = WORST_FIRST.find((state) => broken.some((dpu) => dpu.how === state)) ?? "fine";
		button.querySelector(".mark").className = `mark ${how}`;
		button.setAttribute("aria-pressed", view.state.split(":")[0] === button.value);
	}
}

function row(dpu) {
	return make(
		"tr",
		{},
		make("td", {}, sign(dpu.how), ` ${says(dpu.broken)}`),
		make("th", { scope: "row" }, make("a", { href: placeOf(dpu) }, dpu.name)),
		make("td", {}, hostOf(dpu) || "-"),
		...(SEVERAL ? [make("td", { class: "tenant" }, dpu.tenant)] : []),
		make("td", { class: "release" }, dpu.release || "-"),
	);
}

/** The host's name, and whether it is cordoned, or drained for its DPU. */
function hostOf(dpu) {
	return dpu.drain ? `${dpu.host} (${dpu.drain})` : dpu.host;
}

function placeOf(dpu) {
	return `#${new URLSearchParams({ dpu: dpu.key })}`;
}
