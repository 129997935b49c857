"use strict";

function buildFilters() {
	const tenants = [...new Set([...DATA.tenants, ...DPUS.map((dpu) => dpu.tenant)])];
	document.getElementById("tenant").append(...tenants.map((name) => make("option", { value: name }, name)));
	const states = new Map([["unwell", WORDS.wrong], ["changing", WORDS.changing], ["well", WORDS.fine]]);
	for (const { how } of DPUS) if (how === "unknown" || how === "waiting") states.set(how, WORDS[how]);
	for (const { broken } of DPUS) {
		if (broken) states.set(broken.name, `${broken.name}: any`).set(`${broken.name}:${broken.reason}`, says(broken));
	}
	document.getElementById("state").append(...[...states].map(([value, label]) => make("option", { value }, label)));
	for (const name of ["tenant", "state"]) {
		document.getElementById(name).addEventListener("change", (event) => show({ [name]: event.target.value }));
	}
	// The location follows when the field is left: browsers refuse to change it with every key.
	const find = document.getElementById("find");
	find.addEventListener("input", () => draw({ ...view, find: find.value }));
	find.addEventListener("change", () => show({ find: find.value }));
	document.getElementById("warnings").addEventListener("change", (event) => show({ warnings: event.target.checked ? "1" : "" }));
	document.getElementById("clear").addEventListener("click", () => show({ ...NOTHING, sort: view.sort }));
}

function drawFilters() {
	for (const name of ["find", "tenant", "state"]) {
		const field = document.getElementById(name);
		if (field.value !== view[name]) field.value = view[name];
	}
	for (const tenant of document.querySelectorAll("details[data-tenant]")) {
		tenant.hidden = Boolean(view.tenant) && tenant.dataset.tenant !== view.tenant;
	}
}

for (const code of document.querySelectorAll("main code")) code.after(...copier(code));
for (const part of document.querySelectorAll("#filters, .scripted")) part.hidden = false;
buildFilters();
buildFleet();
buildEvents();
PARTS.push(
	{ part: drawFleet, of: ["find", "tenant", "state", "sort"] },
	{ part: drawEvents, of: ["find", "tenant", "warnings", "from", "to"] },
	{ part: drawFilters, of: ["find", "tenant", "state"] },
	{ part: drawDpu, of: ["dpu"] },
);
document.addEventListener("click", follow);
const dialog = document.getElementById("dpu");
dialog.addEventListener("close", () => view.dpu && show({ dpu: "" }));
dialog.addEventListener("click", (event) => event.target === dialog && dialog.close());
addEventListener("popstate", () => draw(asked(location.hash)));
drawAll();
