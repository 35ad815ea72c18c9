// Says why a page would stay blank, and loads it again if one of its files does not arrive. This is no module, so that it
// runs before them.

addEventListener(
  "error",
  ({ target }) => {
    /** @type {(english: string, german: string) => void} */
    const say = (english, german) => {
      let language = navigator.language;
      try {
        language = localStorage.getItem("language") ?? language;
      } catch {
        // A browser without site data has no choice stored.
      }
      const textContent = language.startsWith("de") ? german : english;
      document.body.replaceChildren(Object.assign(document.createElement("p"), { className: "notice warn", role: "alert", textContent }));
    };
    if (target instanceof HTMLScriptElement) {
      say("The page has not arrived whole. Trying again.", "Die Seite ist nicht ganz angekommen. Neuer Versuch läuft.");
      // Without a network, a reload would end on the browser's own page.
      const again = () => void setTimeout(() => fetch("/healthz").then(() => location.reload(), again), 2000);
      again();
    } else if (target === window && document.body && !document.querySelector("body > :not(noscript)")) {
      say(
        "The page cannot start in this browser. Allow cookies and site data, or use a newer browser.",
        "Die Seite kann in diesem Browser nicht starten. Bitte Cookies und Websitedaten erlauben oder einen neueren Browser verwenden.",
      );
    }
  },
  true,
);
