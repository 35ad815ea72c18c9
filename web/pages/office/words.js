// What the page calls the views, their figures and their dimensions. docs/shelves/INSIGHT.md defines them.

import { translated } from "../common/language.js";

/** @type {Record<string, string>} */
export const DIMENSIONS = {
  region: "Region",
  chain: translated("Chain", "Kette"),
  channel: translated("Channel", "Kanal"),
  store: translated("Store", "Markt"),
  rep: translated("Rep", "Außendienst"),
  category: translated("Category", "Kategorie"),
  brand: translated("Brand", "Marke"),
  product: translated("Product", "Produkt"),
  task: translated("Task", "Aufgabe"),
  scene: translated("Scene", "Platzierung"),
  kind: translated("Kind", "Art"),
  material: translated("Material", "Werbemittel"),
};

/** The dimensions that most views have. Their filters stay when the reader changes the view. */
export const COMMON = Object.keys(DIMENSIONS).filter((name) => !["task", "scene", "kind", "material"].includes(name));

/** @type {Record<string, string>} */
export const SCENES = { main: translated("Main shelf", "Stammregal"), display: "Display", cooler: translated("Cooler", "Kühler") };

/** @type {Record<string, string>} */
export const TASKS = {
  refill: translated("Refill", "Auffüllen"),
  place: translated("Put on the shelf", "Ins Regal stellen"),
  "more-facings": translated("Add facings", "Facings ergänzen"),
  move: translated("Move", "Umplatzieren"),
  "correct-price": translated("Correct the price", "Preis korrigieren"),
  gap: translated("Fill a gap", "Lücke füllen"),
  "win-space": translated("Win a competitor’s space", "Platz des Wettbewerbs gewinnen"),
};

/**
 * @typedef {object} List A further table below a view.
 * @property {string} title
 * @property {string} about
 * @property {string} view
 * @property {string} by
 * @property {string} empty
 * @property {number} [weeks] It covers this many weeks up to the period's end, and else the period.
 */

/**
 * @typedef {object} View
 * @property {string} title
 * @property {string} question
 * @property {string} method How it is counted.
 * @property {string[]} by Its tables begin with the first of these that no filter has fixed.
 * @property {"lowest" | "highest" | "key"} sort
 * @property {string} watched The groups in which the overview looks for changes.
 * @property {string[]} [filters] Those that it has beside the common ones.
 * @property {string[]} [lacks] The common ones that it does not have.
 * @property {List} [list]
 */

/** @type {Record<string, View>} */
export const VIEWS = {
  distribution: {
    title: "Distribution",
    question: translated("In what share of the stores is each of our products?", "In wie viel Prozent der Märkte steht jedes unserer Produkte?"),
    method: translated(
      "A check is one product in one store. Each store counts once, by its latest visit that looked for the product. A range runs from “no open check finds it” to “each one does”.",
      "Eine Prüfung ist ein Produkt in einem Markt. Jeder Markt zählt einmal, mit dem letzten Besuch, bei dem das Produkt gesucht wurde. Eine Spanne reicht von „keine offene Prüfung findet es“ bis „jede findet es“.",
    ),
    by: ["product", "chain", "store"],
    sort: "lowest",
    watched: "product",
    list: {
      title: translated("Stores that lack what they must stock", "Märkte mit Lücken im Pflichtsortiment"),
      about: translated(
        "The product was missing at its latest check. Open products may be missing too.",
        "Das Produkt fehlte bei der letzten Prüfung. Auch Produkte mit offener Prüfung können fehlen.",
      ),
      view: "gaps",
      by: "store,product",
      empty: translated("No product that was checked is missing.", "Kein geprüftes Produkt fehlt."),
    },
  },
  availability: {
    title: translated("Availability", "Verfügbarkeit"),
    question: translated("How much of what stores must stock is on the shelf?", "Wie viel vom Pflichtsortiment steht im Regal?"),
    method: translated(
      "A check is one must-stock product in one store, at its latest visit that looked for it. " +
        "It is open if a question has no answer, or if no photo showed its place. A range runs from “all that is open is missing” to “all of it is there”.",
      "Eine Prüfung ist ein Pflichtprodukt in einem Markt, beim letzten Besuch, bei dem es gesucht wurde. " +
        "Sie ist offen, wenn eine Frage unbeantwortet ist oder kein Foto seinen Platz zeigte. Eine Spanne reicht von „alles Offene fehlt“ bis „alles Offene ist da“.",
    ),
    by: ["product", "region", "store"],
    sort: "lowest",
    watched: "product,region",
    list: {
      title: translated("Out of stock again and again", "Immer wieder ausverkauft"),
      about: translated(
        "The product was missing at two or more visits in twelve weeks. Open checks are not listed.",
        "Das Produkt fehlte bei mindestens zwei Besuchen in zwölf Wochen. Offene Prüfungen sind nicht aufgeführt.",
      ),
      view: "repeated",
      by: "store,product",
      empty: translated("No product was missing twice in the same store.", "Kein Produkt fehlte zweimal im selben Markt."),
      weeks: 12,
    },
  },
  share: {
    title: translated("Share of shelf", "Regalanteil"),
    question: translated("How much of the shelf do we and each competitor have?", "Wie viel vom Regal haben wir, und wie viel jeder Wettbewerber?"),
    method: translated(
      "A facing is one pack at the front of a shelf. Each category counts once in each scene of a store, by its latest visit that showed it. " +
        "Packs that were not recognised count as those of others. A target is the mean of the shelves that have one. " +
        "A visit to a part of a shelf does not count. Displays count only if you choose that scene. A facing is in doubt if it may well be of another brand.",
      "Ein Facing ist eine Packung vorn im Regal. Jede Kategorie zählt einmal je Platzierung eines Markts, mit dem letzten Besuch, der sie zeigte. " +
        "Nicht erkannte Packungen zählen als fremde. Ein Ziel ist der Mittelwert der Regale, die eines haben. " +
        "Ein Besuch, der nur einen Teil des Regals zeigt, zählt nicht. Displays zählen nur, wenn diese Platzierung gewählt ist. Ein Facing ist fraglich, wenn es gut von einer anderen Marke sein kann.",
    ),
    by: ["category,brand", "region", "store"],
    sort: "key",
    watched: "category,brand",
    filters: ["own", "scene"],
  },
  prices: {
    title: translated("Prices", "Preise"),
    question: translated("What do our products and those of competitors cost?", "Was kosten unsere Produkte und die des Wettbewerbs?"),
    method: translated(
      "Each store counts once for a product, by the latest price tag that was read. Currencies are never mixed. An offer is neither as agreed nor wrong. An unread price never counts as agreed.",
      "Jeder Markt zählt einmal je Produkt, mit dem zuletzt gelesenen Preisschild. Währungen werden nie gemischt. Ein Aktionspreis gilt weder als vereinbart noch als falsch. Ein nicht gelesener Preis zählt nie als vereinbart.",
    ),
    by: ["product", "chain", "store"],
    sort: "key",
    watched: "product",
    filters: ["own", "currency"],
  },
  execution: {
    title: translated("Execution", "Umsetzung"),
    question: translated("How well do stores follow the plan, and what did reps do?", "Wie gut halten die Märkte den Plan ein, und was hat der Außendienst getan?"),
    method: translated(
      "Score, planogram and displays count each store once, by its latest visit that measured them. " +
        "The score is a range, which only what is open widens. Actions and gaps count at every visit.",
      "Bei Score, Planogramm und Displays zählt jeder Markt einmal, mit dem letzten Besuch, bei dem sie gemessen wurden. " +
        "Der Score ist eine Spanne, die nur durch Offenes breiter wird. Aufgaben und Lücken zählen bei jedem Besuch.",
    ),
    by: ["region", "chain", "store"],
    sort: "lowest",
    watched: "chain",
    filters: ["task"],
    list: {
      title: translated("What reps did", "Was der Außendienst getan hat"),
      about: translated(
        "Actions without an answer count in the total. “Not true” points to mistakes of recognition or of the catalogue.",
        "Aufgaben ohne Antwort zählen zur Gesamtzahl. „Stimmt nicht“ deutet auf Fehler der Erkennung oder des Katalogs hin.",
      ),
      view: "execution",
      by: "task",
      empty: translated("The reports asked for no action.", "Die Berichte enthielten keine Aufgabe."),
    },
  },
  displays: {
    title: "Displays",
    question: translated("Are the agreed displays and promotional material there, and whose others are?", "Sind die vereinbarten Displays und Werbemittel da, und wer hat sonst welche?"),
    method: translated(
      "Each store counts once for a brand or a material, by its latest visit. An agreement is open until a photo shows it, or the rep answers. " +
        "Competitors count only where a rep has photographed their displays. Choose a count to see the visits and their photos.",
      "Jeder Markt zählt einmal je Marke oder Werbemittel, mit dem letzten Besuch. Eine Vereinbarung ist offen, bis ein Foto sie belegt oder der Außendienst antwortet. " +
        "Wettbewerber zählen nur, wo ihre Displays fotografiert wurden. Ein Klick auf eine Anzahl zeigt die Besuche und ihre Fotos.",
    ),
    by: ["brand,material", "chain", "store"],
    sort: "key",
    watched: "brand",
    filters: ["own", "kind", "material"],
    lacks: ["category", "product"],
  },
};

/**
 * The names of a view's filters.
 * @param {string} view
 */
export function filtersOf(view) {
  const { filters = [], lacks = [] } = VIEWS[view] ?? {};
  return [...COMMON.filter((name) => !lacks.includes(name)), ...filters];
}

/**
 * @typedef {object} Meaning
 * @property {string} title
 * @property {string[]} unit What its denominator counts: one, and several.
 * @property {string} absent Stands where it was not measured.
 * @property {number} better 1 if more is good, -1 if less is, 0 if neither.
 * @property {string[]} [words] What it calls the bad ones, the good ones and the open ones.
 * @property {boolean} [isPrice]
 */

/** One, and several. The German words follow “von” or “aus”, so they are in the dative. */
export const UNITS = {
  check: translated(["check", "checks"], ["Prüfung", "Prüfungen"]),
  due: translated(["due check", "due checks"], ["fälligen Prüfung", "fälligen Prüfungen"]),
  action: translated(["action", "actions"], ["Aufgabe", "Aufgaben"]),
  price: translated(["price", "prices"], ["Preis", "Preisen"]),
  facing: translated(["facing", "facings"], ["Facing", "Facings"]),
  target: translated(["target", "targets"], ["Ziel", "Zielen"]),
  shelf: translated(["shelf", "shelves"], ["Regal", "Regalen"]),
  display: translated(["display", "displays"], ["Display", "Displays"]),
  store: translated(["store", "stores"], ["Markt", "Märkten"]),
};

/** @type {Pick<Meaning, "unit" | "absent">} */
const CHECKS = { unit: UNITS.check, absent: translated("Not checked", "Nicht geprüft") };
/** @type {Pick<Meaning, "unit" | "absent">} */
const ACTIONS = { unit: UNITS.action, absent: translated("No actions", "Keine Aufgaben") };
/** @type {Omit<Meaning, "title">} */
const PRICES = { unit: UNITS.price, absent: translated("Not checked", "Nicht geprüft"), better: 0, isPrice: true };

/** @type {Record<string, Meaning>} */
export const FIGURES = {
  distribution: { title: "Distribution", ...CHECKS, better: 1, words: translated(["not found", "found", "open"], ["nicht gefunden", "gefunden", "offen"]) },
  must_stock: { title: translated("Where it must be stocked", "Im Pflichtsortiment"), ...CHECKS, absent: translated("No must-stock check", "Kein Pflichtprodukt geprüft"), better: 1 },
  availability: { title: translated("On the shelf", "Im Regal"), ...CHECKS, better: 1 },
  out_of_stock: { title: translated("Out of stock", "Ausverkauft"), ...CHECKS, better: -1 },
  checked: { title: translated("Could be checked", "Prüfbar"), unit: UNITS.due, absent: translated("None due", "Keine fällig"), better: 1 },
  share: { title: translated("Share of shelf", "Regalanteil"), unit: UNITS.facing, absent: translated("Not checked", "Nicht geprüft"), better: 1 },
  targets_met: { title: translated("Targets reached", "Ziele erreicht"), unit: UNITS.target, absent: translated("No target", "Kein Ziel"), better: 1 },
  doubtful: { title: translated("In doubt", "Fraglich"), unit: UNITS.facing, absent: translated("Not known", "Unbekannt"), better: -1 },
  presence: { title: translated("Shelves that have it", "Regale, in denen es steht"), unit: UNITS.shelf, absent: translated("Not checked", "Nicht geprüft"), better: 1 },
  display_share: { title: translated("Share of all seen", "Anteil an allen gesehenen"), unit: UNITS.display, absent: translated("None seen", "Keine gesehen"), better: 0 },
  median: { title: translated("Median price", "Medianpreis"), ...PRICES },
  lowest: { title: translated("Lowest price", "Niedrigster Preis"), ...PRICES },
  highest: { title: translated("Highest price", "Höchster Preis"), ...PRICES },
  compliance: { title: translated("Priced as agreed", "Preis wie vereinbart"), unit: PRICES.unit, absent: translated("No agreed price", "Kein Preis vereinbart"), better: 1, words: translated(["wrong", "right", "unread"], ["falsch", "richtig", "nicht gelesen"]) },
  score: { title: translated("Perfect-store score", "Perfect-Store-Score"), unit: UNITS.store, absent: translated("Not checked", "Nicht geprüft"), better: 1 },
  planogram: { title: translated("Placed as planned", "Platziert wie geplant"), unit: UNITS.facing, absent: translated("Not checked", "Nicht geprüft"), better: 1, words: translated(["misplaced", "in place", "open"], ["falsch platziert", "am Platz", "offen"]) },
  displays: { title: translated("Displays found", "Displays gefunden"), unit: UNITS.display, absent: translated("None agreed", "Keine vereinbart"), better: 1 },
  done: { title: translated("Actions done", "Aufgaben erledigt"), ...ACTIONS, better: 1 },
  not_possible: { title: translated("Out of stock, or not possible", "Ausverkauft, oder geht nicht"), ...ACTIONS, better: -1 },
  wrong: { title: translated("Not true", "Stimmt nicht"), ...ACTIONS, better: -1 },
};

/**
 * The lists of the catalogue.
 * @type {Record<string, string>}
 */
export const LISTS = {
  products: translated("Products", "Produkte"),
  stores: translated("Stores", "Märkte"),
  "must-stock": translated("Must-stock rules", "Pflichtlistungen"),
  prices: translated("Prices", "Preise"),
  planograms: translated("Planograms", "Planogramme"),
  targets: translated("Targets", "Ziele"),
  displays: "Displays",
};

/**
 * What an import's files may not show by themselves: the parameter, the flag of the command that means the same, its
 * label and its choices. The first choice leaves it to the server.
 * @type {{name: string, flag: string, label: string, choices: Record<string, string>}[]}
 */
export const OPTIONS = [
  { name: "list", flag: "as", label: translated("Kind of list", "Art der Liste"), choices: { "": translated("Find out by the columns", "An den Spalten erkennen"), ...LISTS } },
  {
    name: "dates",
    flag: "dates",
    label: translated("Dates such as 01/03", "Datumsangaben wie 01/03"),
    choices: { "": translated("Find out by other dates", "An anderen Datumsangaben erkennen"), "day-first": translated("Day first", "Tag zuerst"), "month-first": translated("Month first", "Monat zuerst") },
  },
  {
    name: "empty_cells",
    flag: "empty-cells",
    label: translated("Empty cells", "Leere Zellen"),
    choices: { "": translated("Find out", "Automatisch erkennen"), above: translated("Repeat the cell above", "Wie die Zelle darüber"), empty: translated("Mean all stores", "Stehen für alle Märkte") },
  },
  { name: "shelves_from_bottom", flag: "shelves-from-bottom", label: translated("Shelf 1", "Regalboden 1"), choices: { "": translated("The highest", "Der oberste"), true: translated("The lowest", "Der unterste") } },
  {
    name: "encoding",
    flag: "encoding",
    label: translated("Encoding", "Zeichensatz"),
    choices: {
      "": translated("Find out", "Automatisch erkennen"),
      "windows-1252": translated("Western European", "Westeuropäisch"),
      "windows-1250": translated("Central European", "Mitteleuropäisch"),
      "windows-1251": translated("Cyrillic", "Kyrillisch"),
      "windows-1253": translated("Greek", "Griechisch"),
      "windows-1254": translated("Turkish", "Türkisch"),
      "windows-1255": translated("Hebrew", "Hebräisch"),
      "windows-1256": translated("Arabic", "Arabisch"),
      "windows-1257": translated("Baltic", "Baltisch"),
      "windows-874": "Thai",
      shift_jis: translated("Japanese", "Japanisch"),
      "euc-kr": translated("Korean", "Koreanisch"),
      gbk: translated("Simplified Chinese", "Chinesisch (vereinfacht)"),
      big5: translated("Traditional Chinese", "Chinesisch (traditionell)"),
    },
  },
  { name: "language", flag: "language", label: translated("Language of reports", "Sprache der Berichte"), choices: { "": translated("As it is", "Unverändert"), en: translated("English", "Englisch"), de: translated("German", "Deutsch") } },
];

/**
 * A message of the import for the page. The server writes it for a terminal, with flags and backticks.
 * It stays English, but names each option as the page does.
 * @param {string} text
 */
export function sentence(text) {
  const withOptions = text.replace(/(add )?`--([a-z-]+) ?([^`]*)`/g, (all, add, flag, /** @type {string} */ value) => {
    const option = OPTIONS.find((one) => one.flag === flag);
    const choice = option?.choices[value.toLowerCase() || "true"];
    if (!option || (value && !choice)) return all;
    return `${add ? "choose " : ""}the option “${option.label}${choice ? `: ${choice}` : ""}”`;
  });
  // A file's name keeps its first letter.
  return withOptions.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase()).replace(/`([^`]*)`/g, "“$1”");
}
