//! Reads prices and their currencies as people write them. Start with [`Amount::of`].

/// The codes of ISO 4217.
const CODES: &str = "AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BRL BSD BTN BWP BYN BZD \
     CAD CDF CHF CLP CNY COP CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD \
     HKD HNL HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD \
     MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG \
     QAR RON RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP STN SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS \
     UAH UGX USD UYU UZS VES VND VUV WST XAF XCD XCG XOF XPF YER ZAR ZMW ZWG";

/// Signs and names of currencies, in lower case. Those that several countries use have no code.
const SIGNS: [(&str, &str); 45] = [
    (
        "",
        "$ ¥ ￥ kr fr rs ₨ dollar dollars kroner kronor peso pesos dh r",
    ),
    ("EUR", "€ euro euros"),
    ("GBP", "£"),
    ("USD", "us$"),
    ("CAD", "c$ ca$"),
    ("AUD", "a$ au$"),
    ("NZD", "nz$"),
    ("HKD", "hk$"),
    ("SGD", "s$"),
    ("TWD", "nt$"),
    ("MXN", "mx$"),
    ("BRL", "r$"),
    ("PEN", "s/"),
    ("CRC", "₡"),
    ("PYG", "₲"),
    ("CHF", "sfr"),
    ("DKK", "dkr"),
    ("NOK", "nkr"),
    ("SEK", "skr"),
    ("PLN", "zł zl"),
    ("CZK", "kč kc"),
    ("HUF", "ft"),
    ("RON", "lei"),
    ("BGN", "лв"),
    ("RSD", "дин din"),
    ("RUB", "₽ руб р"),
    ("UAH", "₴ грн"),
    ("KZT", "₸"),
    ("GEL", "₾"),
    ("AZN", "₼"),
    ("TRY", "₺ tl"),
    ("ILS", "₪"),
    ("NGN", "₦"),
    ("GHS", "₵ gh₵"),
    ("KES", "ksh"),
    ("INR", "₹"),
    ("BDT", "৳"),
    ("JPY", "円 yen"),
    ("CNY", "元 rmb"),
    ("KRW", "₩ 원"),
    ("THB", "฿"),
    ("VND", "₫ đ"),
    ("IDR", "rp"),
    ("PHP", "₱"),
    ("MYR", "rm"),
];

/// Words for the hundredth part of a currency.
const CENTS: &str =
    "cent cents ct cts c ¢ p pence centimes centavos centimos céntimos rappen øre öre gr groszy";
/// Signs and codes of currencies whose prices may have three decimals, as for fuel or in dinars.
const THREE_DECIMALS: &str = "$ € £ eur usd gbp chf bhd iqd jod kwd lyd omr tnd";
/// Words that make a price an offer for several packs, as in `2 for 5`.
const OFFER: &str = "for für fur pour por per voor za för x buy get free bogo bogof gratis off";

/// The code of a currency; `None` if the text is none. Empty for signs such as `$` and `kr`, which many countries use.
pub fn currency(sign: &str) -> Option<String> {
    let sign = sign.trim().trim_end_matches('.').to_lowercase();
    let named = SIGNS.iter().find(|(_, signs)| has(signs, &sign));
    let named = named.map(|(code, _)| (*code).to_owned());
    named.or_else(|| Some(sign.to_uppercase()).filter(|code| code.is_empty() || has(CODES, code)))
}

/// True if the word means cents, pence or the like.
pub fn is_cents(word: &str) -> bool {
    has(CENTS, word.to_lowercase().trim_end_matches('.'))
}

/// True for an offer such as `2 for 5`, `3/5.00` or `2+1`, which is no price of one pack.
pub fn is_offer(text: &str) -> bool {
    let text = text.to_lowercase();
    let counted = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let is_counted = counted.len() < text.len() && counted.contains(|c: char| c.is_ascii_digit());
    let has_word = text
        .split(|c: char| !c.is_alphabetic())
        .any(|word| has(OFFER, word));
    is_counted && counted.trim_start().starts_with(['/', '+']) || has_word && Amount::of(&text).is_none()
}

fn has(words: &str, word: &str) -> bool {
    !word.is_empty() && words.split(' ').any(|known| known == word)
}

/// A number without its exponent. `1e99` has none: without a mark or a sign it may be a code, or mean 1.99 euros.
fn mantissa(number: &str) -> &str {
    let parts = number
        .split_once(['e', 'E'])
        .filter(|(_, exponent)| exponent.parse::<i8>().is_ok() && number.contains(['.', ',', '+', '-']));
    parts.map_or(number, |(mantissa, _)| mantissa)
}

/// An amount of money, split into its parts.
#[derive(Debug, PartialEq)]
pub struct Amount {
    /// The number, still with the table's decimal mark.
    pub digits: String,
    /// The currency's sign or code as it is written; empty: none.
    pub sign: String,
}

impl Amount {
    /// Splits `4,99 zł`, `kr 12,-`, `1€99` or `89p`. `None` if the text is anything else than a number with a currency.
    pub fn of(text: &str) -> Option<Amount> {
        let text: &str = &rebound_text::narrow(text);
        let first = text.find(|c: char| c.is_ascii_digit())?;
        let end = text.rfind(|c: char| c.is_ascii_digit())? + 1;
        // The point in `$.99` belongs to the number, and the one in `Fr.5` to the sign.
        let sign = text[..first].strip_suffix(['.', ',']);
        let first = sign
            .filter(|sign| !sign.ends_with(char::is_alphabetic))
            .map_or(first, str::len);
        // A dash stands for no cents.
        let after = text[end..].trim_start_matches([',', '.', ':', '-', '–', '—']);
        let (mut digits, mut signs) = (text[first..end].to_owned(), [text[..first].trim(), after.trim()]);
        if let Some((whole, cents)) = digits
            .split_once(['€', ':'])
            .filter(|(_, cents)| cents.len() == 2)
        {
            signs[0] = if digits.contains('€') { "€" } else { signs[0] };
            digits = format!("{}.{cents}", whole.trim());
        }
        let is_number = |c: char| c.is_ascii_digit() || c.is_whitespace() || ".,'’".contains(c);
        let is_sign = |sign: &&str| currency(sign).is_some() || is_cents(sign);
        // Of `$5 CAD`, the code says more.
        let sign = if signs[1].is_empty() { signs[0] } else { signs[1] };
        (mantissa(&digits).chars().all(is_number) && signs.iter().all(is_sign)).then(|| Amount {
            digits,
            sign: sign.to_owned(),
        })
    }

    /// Removes the mark from `12.500` and `1,980` if prices in this currency never have three decimals.
    pub fn drop_thousands_mark(&mut self, sign: &str) {
        let parts = self.digits.split_once(['.', ',']);
        let is_thousands = |(whole, rest): &(&str, &str)| {
            (1..=3).contains(&whole.len())
                && *whole != "0"
                && rest.len() == 3
                && !rest.contains(['.', ',', 'e', 'E'])
        };
        if let Some((whole, rest)) = parts.filter(is_thousands)
            && !sign.is_empty()
            && !has(THREE_DECIMALS, &sign.to_lowercase())
        {
            self.digits = [whole, rest].concat();
        }
    }
}
