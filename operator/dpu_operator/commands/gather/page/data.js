"use strict";

/**
 * The data that packed.py left in the page, as plain objects.
 *
 * @typedef {{name: string, state: string, reason: string, message: string, remedy: string}} Link
 * @typedef {{key: string, tenant: string, name: string, host: string, release: string, links: Link[], broken?: Link, cause?: Link,
 *            how: string, drain: string, words: string}} Dpu
 * @typedef {{time: number, tenant: string, object: string, warning: boolean, reason: string, message: string, count: number,
 *            words: string}} Happening
 */
const DATA = JSON.parse(document.getElementById("data").textContent);

const WORDS = { fine: "healthy", waiting: "waiting", unknown: "unknown", changing: "changing", wrong: "unhealthy" };
/** How a host is on the way to its DPU's drain, by the reasons of the links drain and host. */
const DRAINS = {
	HostDraining: "being drained", HostDrained: "drained", EvictionRefused: "can't be drained", DrainNotPermitted: "can't be drained",
	Cordoned: "cordoned",
};

/** @type {Dpu[]} */
const DPUS = DATA.dpus.map(([tenant, name, host, release, chain, own, shared]) => {
	const link = (number) => {
		const [title, state, reason, message, remedy] = DATA.links[number].map((text) => DATA.texts[text]);
		return { name: title, state, reason, message: named(message, name, host), remedy: named(remedy, name, host) };
	};
	const links = chain.map(link);
	const broken = links[chain.indexOf(own)];
	const drain = links.find((each) => each.name === "drain" && each.state !== "fine") ?? links.find((each) => each.reason === "Cordoned");
	const dpu = {
		tenant: DATA.texts[tenant], name, host, release: DATA.texts[release], links, broken, how: broken?.state ?? "fine",
		cause: shared < 0 ? broken : link(shared), drain: drain ? (DRAINS[drain.reason] ?? "waits to be drained") : "",
	};
	const words = [dpu.tenant, name, host, dpu.release, WORDS[dpu.how], says(broken), dpu.drain];
	return { ...dpu, key: `${dpu.tenant}/${name}`, words: searched(...words) };
});
/** The column Tenant is there where there are several. */
const SEVERAL = new Set([...DATA.tenants, ...DPUS.map((dpu) => dpu.tenant)]).size > 1;

/** @type {Happening[]} */
const HAPPENINGS = [];
for (let at = 0, time = 0; at < DATA.events.length; at += 7) {
	const [younger, tenant, object, warning, reason, message, count] = DATA.events.slice(at, at + 7);
	const texts = [tenant, object, reason].map((text) => DATA.texts[text]);
	time -= younger;
	const said = named(DATA.texts[message], texts[1].slice(texts[1].indexOf(" ") + 1), "");
	HAPPENINGS.push({
		time, tenant: texts[0], object: texts[1], warning: warning === 1, reason: texts[2], message: said, count,
		words: searched(...texts, said),
	});
}

/** A text with the names that packed.py took out of it. */
function named(text, first, second) {
	return text.replaceAll("\u0001", () => first).replaceAll("\u0002", () => second);
}

function searched(...texts) {
	return texts.join("\n").toLowerCase();
}

/** What is wrong, in a few words. */
function says(link) {
	return link ? `${link.name}: ${DATA.reasons[link.reason]?.[0] || WORDS[link.state]}` : WORDS.fine;
}
