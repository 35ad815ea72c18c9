//! The words in products' names that families depend on, in small letters and without accents. Start with [`role`].

use std::collections::HashMap;
use std::sync::LazyLock;

/// What a word does in a name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Number,
    Percent,
    /// Stands between the count and the size of a multipack.
    Times,
    /// Makes a size or a count of the number beside it. Alone it is a word like any other.
    Unit,
    /// Packaging; a number beside it is a count.
    Pack,
    /// Packaging; a number beside it may be a variety, as in `1664 bottle`.
    Container,
    /// A size only before packaging, as in `family pack`.
    Bulk,
    /// Says nothing, and may lead to a size or to packaging.
    Link,
    /// Says nothing.
    Filler,
    /// Tells two products apart, however alike they look.
    Variety,
    Word,
}

const WORDS: [(Role, &str); 9] = [
    (Role::Percent, "%"),
    (Role::Times, "x × * х gx grx kgx mlx clx lx ozx"),
    (
        Role::Unit,
        "g gr grs gm gram grams gramm gramme grammes gramos grammi kg kilo ml cl dl l lt ltr liter liters litre \
         litres litro litros litri oz floz fz lb lbs pint pints gal er ct count pc pcs pce piece pieces st stk stck \
         stuck stueck stuks ud uds un unid unidades unites pz pezzi szt ks kpl tk db rolls rollen rouleaux rollos \
         washes wl lavages lavados portions portionen г гр кг мл л шт",
    ),
    (
        Role::Pack,
        "pack packs pk pck pak multipack mp lot bottles cans tins bags sachets cups pots flaschen dosen bouteilles \
         canettes boites botellas latas bottiglie lattine flessen blikjes",
    ),
    (
        Role::Container,
        "bottle btl can tin jar glass pet bag pouch box carton ctn case tray tub cup pot bucket packet pkg pkt \
         tetra brik doypack refill sixpack twinpack size sleeve \
         flasche glasflasche fl dose ds glas beutel tute becher eimer schale schachtel karton kasten kiste packung \
         pckg einweg mehrweg ew mw dpg vorteilspack vorratspack familienpackung doppelpack nachfullpack nachfullbeutel \
         bouteille canette boite bte bocal sachet paquet barquette brique flacon format \
         botella lata bolsa caja tarro frasco bote paquete tarrina formato garrafa pacote \
         bottiglia lattina busta sacchetto scatola vasetto vaschetta barattolo confezione conf \
         fles blik blikje zak doos butelka puszka sloik kubek opakowanie flaska flaske burk pase pullo tolkki pussi",
    ),
    (
        Role::Bulk,
        "family value economy party share sharing multi twin duo double triple six big large small mini maxi mega \
         jumbo king xl xxl plastic",
    ),
    (Role::Link, "in a of im der de en di da em van w"),
    (
        Role::Filler,
        "and with the flavor flavour flavored flavoured taste und mit geschmack et au aux avec la le gout saveur y \
         con al sabor gusto com met smaak smaku och med",
    ),
    (
        Role::Variety,
        "+ plus zero light lite diet max free no non without decaf organic bio eco vegan extra mild hot spicy strong \
         dark white red green black sweet salt salted unsalted sugar fat lactose gluten caffeine cheese onion garlic \
         pepper paprika chili chilli tomato herb olive bacon ham vinegar lemon lime orange apple cherry peach mango \
         banana strawberry raspberry vanilla chocolate cocoa caramel coffee honey mint nut hazelnut almond coconut \
         ohne frei leicht zucker laktose laktosefrei alkoholfrei scharf kase zwiebel krauter zitrone kirsche erdbeere \
         vanille schoko honig nuss sans allege fromage citron fraise chocolat miel menthe noisette sin limon fresa \
         vainilla senza limone fragola vaniglia zonder sem bez",
    ),
];

/// The role of a normalised word.
pub fn role(word: &str) -> Role {
    static ROLES: LazyLock<HashMap<&str, Role>> = LazyLock::new(|| {
        let roles = WORDS
            .iter()
            .flat_map(|(role, words)| words.split(' ').map(|word| (word, *role)));
        roles.collect()
    });
    if word.starts_with(|c: char| c.is_ascii_digit()) {
        return Role::Number;
    }
    ROLES.get(word).copied().unwrap_or(Role::Word)
}
