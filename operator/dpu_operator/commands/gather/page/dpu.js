"use strict";

/** One DPU: what is wrong and what mends it, its chain, its events. */
function drawDpu() {
	const dialog = document.getElementById("dpu");
	if (!view.dpu) {
		dialog.close();
		return;
	}
	const dpu = DPUS.find((each) => each.key === view.dpu);
	const close = make("button", { type: "button", class: "close" }, "Close");
	close.addEventListener("click", () => dialog.close());
	const title = make("h2", { id: "dpu-name" }, dpu ? dpu.name : view.dpu);
	dialog.replaceChildren(close, title, ...(dpu ? about(dpu) : [make("p", {}, "This DPU is not in this report.")]));
	if (!dialog.open) dialog.showModal();
	dialog.scrollTop = 0;
}

function about(dpu) {
	const facts = { Tenant: dpu.tenant, Host: hostOf(dpu) || "not known", Release: dpu.release || "not known" };
	const list = make("dl", {});
	for (const [name, value] of Object.entries(facts)) list.append(make("div", {}, make("dt", {}, name), make("dd", {}, value)));
	const table = make(
		"table",
		{ class: "events" },
		make("caption"),
		make("thead", {}, make("tr", {}, ...["Time, UTC", "Object", "What happened"].map((name) => make("th", { scope: "col" }, name)))),
		make("tbody"),
	);
	const events = make("div", {}, table);
	const own = eventsOf(dpu);
	fillEvents(table, own, "Its events", 20);
	if (!own.length) events.append(make("p", {}, "No events of it."));
	return [list, ...causeOf(dpu), make("ol", { class: "links" }, ...dpu.links.map((link) => linked(link, dpu))), events];
}

/** The first cause as `explain` names it: of the DPU itself, or of its whole tenant. */
function causeOf({ cause, how }) {
	const well = how === "fine" ? [make("p", {}, sign("fine"), " It is healthy.")] : [];
	if (!cause) return well;
	const look = cause.state;
	const [, wrong, changing, other] = DATA.reasons[cause.reason] ?? ["", "", DATA.resolves];
	const parts = [make("h3", {}, sign(look), ` ${says(cause)}`), make("p", {}, ...sentence(cause.message))];
	if (look === "changing") {
		parts.push(make("p", {}, changing));
	} else {
		const meaning = look === "wrong" ? wrong : other;
		if (meaning) parts.push(make("p", {}, ...sentence(meaning)));
		if (cause.remedy) parts.push(make("p", { class: "remedy" }, ...sentence(cause.remedy)));
	}
	return [...well, make("div", { class: `cause ${look}` }, ...parts)];
}

function linked(link, dpu) {
	const look = link.state;
	const first = link === dpu.broken ? [" ", make("small", {}, "the cause")] : [];
	const remedy = look === "wrong" && link !== dpu.cause && link.remedy ? [" ", ...sentence(link.remedy)] : [];
	return make("li", { class: look }, sign(look), " ", make("b", {}, link.name), ...first, make("p", {}, ...sentence(link.message), ...remedy));
}

/** Events on the DPU's node, its host, and the pods that its chain names; and those that name the DPU. */
function eventsOf(dpu) {
	const pods = new Set(dpu.links.flatMap((link) => [...link.message.matchAll(/\bPod (\S+)/g)].map(([, name]) => `Pod ${name}`)));
	const objects = new Set([`Node ${dpu.name}`, `Node ${dpu.host}`, ...pods]);
	const named = new RegExp(`(?<![\\w.-])${dpu.name.replace(/\W/g, "\\$&")}(?![\\w-]|\\.\\w)`);
	return HAPPENINGS.filter(
		(event) => (!event.tenant || event.tenant === dpu.tenant) && (objects.has(event.object) || named.test(event.message)),
	);
}
