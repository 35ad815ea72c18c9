// Loads the page again if one of its files does not arrive. It would stay blank otherwise. This is no module, so that it
// runs before them.

addEventListener(
  "error",
  ({ target }) => {
    if (!(target instanceof HTMLScriptElement)) return;
    const words = navigator.language.startsWith("de") ? "Die Seite ist nicht ganz angekommen. Neuer Versuch läuft." : "The page has not arrived whole. Trying again.";
    document.body.replaceChildren(Object.assign(document.createElement("p"), { className: "notice warn", role: "alert", textContent: words }));
    // Without a network, a reload would end on the browser's own page.
    const again = () => void setTimeout(() => fetch("/healthz").then(() => location.reload(), again), 2000);
    again();
  },
  true,
);
