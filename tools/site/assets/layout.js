// On a phone, site.css shows each row of a wide table as a card, whose cells need their headings.
for (const table of document.querySelectorAll("article table:has(th:nth-child(3))")) {
	const headings = [...table.querySelectorAll("th")].map((th) => th.textContent);
	for (const cell of table.querySelectorAll("td")) cell.dataset.heading = headings[cell.cellIndex];
}

// A browser would wrap a long command after the dashes of a flag, which changes its meaning.
for (const code of document.querySelectorAll(".highlight code")) {
	const walker = document.createTreeWalker(code, NodeFilter.SHOW_TEXT);
	while (walker.nextNode()) {
		const flag = /--?\w[\w-]*/.exec(walker.currentNode.data);
		if (!flag) continue;
		const text = walker.currentNode.splitText(flag.index);
		text.splitText(flag[0].length);
		const span = Object.assign(document.createElement("span"), { className: "flag" });
		text.replaceWith(span);
		span.append(text);
		walker.currentNode = text;
	}
}
