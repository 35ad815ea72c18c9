// What the page calls the views, their figures and their dimensions. docs/shelves/INSIGHT.md defines them.

/** @type {Record<string, string>} */
export const DIMENSIONS = {
  region: "Region",
  chain: "Chain",
  channel: "Channel",
  store: "Store",
  rep: "Rep",
  category: "Category",
  brand: "Brand",
  product: "Product",
  task: "Task",
  scene: "Scene",
  kind: "Kind",
  material: "Material",
};

/** The dimensions that most views have. Their filters stay when the reader changes the view. */
export const COMMON = Object.keys(DIMENSIONS).filter((name) => !["task", "scene", "kind", "material"].includes(name));

/** @type {Record<string, string>} */
export const SCENES = { main: "Main shelf", display: "Display", cooler: "Cooler" };

/** @type {Record<string, string>} */
export const TASKS = {
  refill: "Refill",
  place: "Put on the shelf",
  "more-facings": "Add facings",
  move: "Move",
  "correct-price": "Correct the price",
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
    question: "In what share of the stores is each of our products?",
    method: "A check is one product in one store. Each store counts once, by its latest visit that looked for the product. An open check counts as not found.",
    by: ["product", "chain", "store"],
    sort: "lowest",
    watched: "product",
    list: {
      title: "Stores that lack what they must stock",
      about: "The product was missing at its latest check. Open products may be missing too.",
      view: "gaps",
      by: "store,product",
      empty: "No product that was checked is missing.",
    },
  },
  availability: {
    title: "Availability",
    question: "How much of what stores must stock is on the shelf?",
    method:
      "A check is one must-stock product in one store, at its latest visit that looked for it. " +
      "It is open if a question has no answer, or if no photo showed its place. An open check never counts as on the shelf.",
    by: ["product", "region", "store"],
    sort: "lowest",
    watched: "product,region",
    list: {
      title: "Out of stock again and again",
      about: "The product was missing at two or more visits in twelve weeks. Open checks are not listed.",
      view: "repeated",
      by: "store,product",
      empty: "No product was missing twice in the same store.",
      weeks: 12,
    },
  },
  share: {
    title: "Share of shelf",
    question: "How much of the shelf do we and each competitor have?",
    method:
      "A facing is one pack at the front of a shelf. Each category counts once in each scene of a store, by its latest visit that showed it. " +
      "Packs that were not recognised count as those of others. A target is the mean of the shelves that have one. " +
      "A visit to a part of a shelf does not count. Displays count only if you choose that scene. A facing is in doubt if it may well be of another brand.",
    by: ["category,brand", "region", "store"],
    sort: "key",
    watched: "category,brand",
    filters: ["own", "scene"],
  },
  prices: {
    title: "Prices",
    question: "What do our products and those of competitors cost?",
    method: "Each store counts once for a product, by the latest price tag that was read. Currencies are never mixed. An offer is neither as agreed nor wrong. An unread price never counts as agreed.",
    by: ["product", "chain", "store"],
    sort: "key",
    watched: "product",
    filters: ["own", "currency"],
  },
  execution: {
    title: "Execution",
    question: "How well do stores follow the plan, and what did reps do?",
    method:
      "Score, planogram and displays count each store once, by its latest visit that measured them. " +
      "A store without a score is open, and counts as 0 until its questions are answered. Actions count at every visit.",
    by: ["region", "chain", "store"],
    sort: "lowest",
    watched: "chain",
    filters: ["task"],
    list: {
      title: "What reps did",
      about: "Actions without an answer count in the total. “Not true” points to mistakes of recognition or of the catalogue.",
      view: "execution",
      by: "task",
      empty: "The reports asked for no action.",
    },
  },
  displays: {
    title: "Displays",
    question: "Are the agreed displays and promotional material there, and whose others are?",
    method:
      "Each store counts once for a brand or a material, by its latest visit. An agreement is open until a photo shows it, or the rep answers. " +
      "Competitors count only where a rep has photographed their displays. Choose a count to see the visits and their photos.",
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
 * @property {[string, string]} unit What its denominator counts: one, and several.
 * @property {string} absent Stands where it was not measured.
 * @property {number} better 1 if more is good, -1 if less is, 0 if neither.
 * @property {[string, string]} [words] What it calls the good ones and the open ones.
 * @property {boolean} [isPrice]
 */

/** @type {Pick<Meaning, "unit" | "absent">} */
const CHECKS = { unit: ["check", "checks"], absent: "Not checked" };
/** @type {Pick<Meaning, "unit" | "absent">} */
const ACTIONS = { unit: ["action", "actions"], absent: "No actions" };
/** @type {Omit<Meaning, "title">} */
const PRICES = { unit: ["price", "prices"], absent: "Not checked", better: 0, isPrice: true };

/** @type {Record<string, Meaning>} */
export const FIGURES = {
  distribution: { title: "Distribution", ...CHECKS, better: 1 },
  must_stock: { title: "Where it must be stocked", ...CHECKS, absent: "No must-stock check", better: 1 },
  availability: { title: "On the shelf", ...CHECKS, better: 1 },
  out_of_stock: { title: "Out of stock", ...CHECKS, better: -1 },
  checked: { title: "Could be checked", unit: ["due check", "due checks"], absent: "None due", better: 1 },
  share: { title: "Share of shelf", unit: ["facing", "facings"], absent: "Not checked", better: 1 },
  targets_met: { title: "Targets reached", unit: ["target", "targets"], absent: "No target", better: 1 },
  doubtful: { title: "In doubt", unit: ["facing", "facings"], absent: "Not known", better: -1 },
  presence: { title: "Distribution", unit: ["shelf", "shelves"], absent: "Not checked", better: 1 },
  display_share: { title: "Share of all seen", unit: ["display", "displays"], absent: "None seen", better: 0 },
  median: { title: "Median price", ...PRICES },
  lowest: { title: "Lowest price", ...PRICES },
  highest: { title: "Highest price", ...PRICES },
  compliance: { title: "Priced as agreed", unit: PRICES.unit, absent: "No agreed price", better: 1, words: ["right", "unread"] },
  score: { title: "Perfect-store score", unit: ["store", "stores"], absent: "Not checked", better: 1 },
  planogram: { title: "Placed as planned", unit: ["facing", "facings"], absent: "Not checked", better: 1 },
  displays: { title: "Displays found", unit: ["display", "displays"], absent: "None agreed", better: 1 },
  done: { title: "Actions done", ...ACTIONS, better: 1 },
  not_possible: { title: "Not possible", ...ACTIONS, better: -1 },
  wrong: { title: "Not true", ...ACTIONS, better: -1 },
};

/**
 * The lists of the catalogue.
 * @type {Record<string, string>}
 */
export const LISTS = {
  products: "Products",
  stores: "Stores",
  "must-stock": "Must-stock rules",
  prices: "Prices",
  planograms: "Planograms",
  targets: "Targets",
  displays: "Displays",
};

/**
 * What an import's files may not show by themselves: the parameter, the flag of the command that means the same, its
 * label and its choices. The first choice leaves it to the server.
 * @type {{name: string, flag: string, label: string, choices: Record<string, string>}[]}
 */
export const OPTIONS = [
  { name: "list", flag: "as", label: "Kind of list", choices: { "": "Find out by the columns", ...LISTS } },
  {
    name: "dates",
    flag: "dates",
    label: "Dates such as 01/03",
    choices: { "": "Find out by other dates", "day-first": "Day first", "month-first": "Month first" },
  },
  {
    name: "empty_cells",
    flag: "empty-cells",
    label: "Empty cells",
    choices: { "": "Find out", above: "Repeat the cell above", empty: "Mean all stores" },
  },
  { name: "shelves_from_bottom", flag: "shelves-from-bottom", label: "Shelf 1", choices: { "": "The highest", true: "The lowest" } },
  {
    name: "encoding",
    flag: "encoding",
    label: "Encoding",
    choices: {
      "": "Find out",
      "windows-1252": "Western European",
      "windows-1250": "Central European",
      "windows-1251": "Cyrillic",
      "windows-1253": "Greek",
      "windows-1254": "Turkish",
      "windows-1255": "Hebrew",
      "windows-1256": "Arabic",
      "windows-1257": "Baltic",
      "windows-874": "Thai",
      shift_jis: "Japanese",
      "euc-kr": "Korean",
      gbk: "Simplified Chinese",
      big5: "Traditional Chinese",
    },
  },
  { name: "language", flag: "language", label: "Language of reports", choices: { "": "As it is", en: "English", de: "German" } },
];

/**
 * A message of the import for the page. The server writes it for a terminal, with flags and backticks.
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
