// Shows the sections that match search.html?q=WORDS. MkDocs makes the index, and lunr ranks it.
const query = new URLSearchParams(location.search).get("q") || "";
const results = document.getElementById("results");
document.querySelector("input").value = query;

// The index has each page twice: as a whole, and section by section.
const pageTitles = new Map(searchIndex.docs.map(doc => [doc.location, doc.title]));
const sections = searchIndex.docs.filter(doc => doc.location.includes("#"));

// Splitting at punctuation lets "serial" find "consistency=serial".
lunr.tokenizer.separator = /\W+/;
const index = lunr(builder => {
  builder.field("title", {boost: 5});
  builder.field("text");
  // Most readers want to get something done, so the task pages rank higher.
  sections.forEach(({title, text, location}, id) =>
    builder.add({id, title, text}, {boost: location.includes("/tasks/") ? 1.5 : 1}));
});
const words = lunr.tokenizer(query).map(String).filter(Boolean);
const matches = words.length ? index.query(search => search.term(words)) : [];

function append(parent, tag, properties) {
  return parent.appendChild(Object.assign(document.createElement(tag), properties));
}

for (const match of matches.slice(0, 30)) {
  const {title, text, location} = sections[match.ref];
  const page = pageTitles.get(location.split("#")[0]);
  const found = text.toLowerCase().indexOf(Object.keys(match.matchData.metadata)[0]);
  const start = text.lastIndexOf(" ", found - 80) + 1;
  append(append(results, "h3"), "a",
         {href: location, textContent: page === title ? title : `${page}: ${title}`});
  const excerpt = `${start ? "... " : ""}${text.slice(start, start + 240)} ...`;
  append(results, "p", {textContent: excerpt});
}
if (!matches.length) append(results, "p", {textContent: `No page mentions "${query}".`});
