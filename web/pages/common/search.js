// Searches lists that the page has.

/** @param {string} text Returned without case and accents. */
export function folded(text) {
  return text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();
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
