// Searches lists that the page has.

/** @type {Record<string, string>} Letters that Unicode does not split into a plain letter and an accent. */
const PLAIN = { ß: "ss", æ: "ae", œ: "oe", đ: "d", ı: "i", ł: "l", ø: "o" };

/** @param {string} text Returned without case, accents and apostrophes, as by the server's `folded`. */
export function folded(text) {
  const bare = text.replace(/['`´‘’]/g, "").normalize("NFKD").toLowerCase().replace(/[\u0300-\u036f]/g, "");
  return bare.replace(/\P{ASCII}/gu, (letter) => PLAIN[letter] ?? letter);
}

/**
 * Gives a test whether some texts together have each typed word.
 * @param {string} typed
 */
export function searchFor(typed) {
  const words = folded(typed).split(/\s+/);
  return (/** @type {(string | undefined)[]} */ ...texts) => {
    const all = folded(texts.join(" "));
    return words.every((word) => all.includes(word));
  };
}
