// The language of the pages. The sentences of a report come from the server.

/** The map is in English only, with all the parts that it shares with other pages. */
export const hasGerman = location.pathname !== "/map";

/** @type {"en" | "de"} */
export const language = hasGerman && (localStorage.getItem("language") ?? navigator.language).startsWith("de") ? "de" : "en";

/**
 * Picks the texts of the reader's language. The type checker makes sure that German lacks none.
 * @template T
 * @param {T} english
 * @param {NoInfer<T extends string ? string : T>} german
 */
export function translated(english, german) {
  return language === "de" ? german : /** @type {typeof german} */ (english);
}

/** Changes to the other language. */
export function switchLanguage() {
  localStorage.setItem("language", language === "de" ? "en" : "de");
  location.reload();
}

/** @param {string} day Such as 2026-12-28. */
export function longDate(day) {
  return new Date(`${day}T12:00`).toLocaleDateString(language === "de" ? "de" : "en-GB", { dateStyle: "long" });
}

/** @param {string} time In RFC 3339. It is shown by the phone's clock. */
export function dayAndTime(time) {
  return new Date(time).toLocaleString(language === "de" ? "de" : "en-GB", { weekday: "long", hour: "2-digit", minute: "2-digit" });
}

/** @param {number} share 0 to 1. Less than all is never shown as 100%. */
export function percent(share) {
  return (share < 1 ? Math.min(share, 0.99) : share).toLocaleString(language, { style: "percent" });
}

/**
 * A share with up to one decimal, as targets have. It is rounded down, so it never seems to reach a missed target.
 * @param {number} share
 */
export function finePercent(share) {
  return (Math.floor(share * 1000 + 1e-6) / 1000).toLocaleString(language, { style: "percent", maximumFractionDigits: 1 });
}

/**
 * "90–95%", or one value if both ends look the same.
 * @param {number} least
 * @param {number} most
 */
export function range(least, most, format = percent) {
  const [from, to] = [format(least), format(most)];
  return from === to ? to : `${from.replace(/\s?%$/, "")}–${to}`;
}
