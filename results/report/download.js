// Everything to take away: the run's files, and what this page holds, also where only the page is left.

/** The text of a cell that no spreadsheet takes for a formula. */
function csvCell(value) {
  if (value === null || value === undefined) return "";
  const text = typeof value === "number" ? String(value) : /^[=+\-@\t\r]/.test(value) && !/^-?\d+(\.\d+)?$/.test(value) ? "'" + value : value;
  return /[",\n\r]/.test(text) ? '"' + text.replaceAll('"', '""') + '"' : text;
}

function operationsCsv(data) {
  const rows = ["event,process,node,function,key,argument,result,outcome,error,start_s,duration_s"];
  for (let n = 0; n < data.ops.count; n++) {
    const op = describe(data, n);
    rows.push([op.position, op.process, op.node, op.f, op.key, op.input, op.output, op.outcome, op.error, op.start, op.duration].map(csvCell).join(","));
  }
  return rows.join("\n") + "\n";
}

function saveButton(name, label, type, content) {
  return el("button", {type: "button", click: () => {
    const address = URL.createObjectURL(new Blob([content()], {type}));
    el("a", {href: address, download: name}).click();
    setTimeout(() => URL.revokeObjectURL(address), 10000);
  }}, label);
}

function filesSection(data) {
  const link = file => el("a", {href: file.split("/").map(encodeURIComponent).join("/")}, file);
  const untimed = data.logs.filter(log => !log.at);
  return section("files", "Data",
    el("div", {class: "panel"},
      el("div", {class: "controls"},
        data.ops.count ? saveButton("operations.csv", data.ops.sampled ? "Download sampled operations (CSV)" : "Download operations (CSV)", "text/csv", () => operationsCsv(data)) : null,
        saveButton("run.json", "Download page data (JSON)", "application/json", () => document.getElementById("data").textContent)),
      data.files.length ? [el("p", {class: "small muted"}, "Files in the run directory:"),
        el("ul", {class: "files"}, data.files.map(file => el("li", {class: "small"}, link(file))))] : null),
    untimed.length ? el("div", {class: "panel"}, untimed.map(log => el("details", {},
      el("summary", {}, log.node + " · " + log.file.split("/").pop() + (log.cut ? " · last lines" : "")),
      el("pre", {}, log.lines.join("\n")), el("p", {class: "small"}, link(log.file))))) : null);
}
