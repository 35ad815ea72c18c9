//! The kinds of lists and their columns. Start with [`Field`] and [`Kind`]. Names are written as in
//! [`vocabulary`](super::vocabulary).

use std::collections::BTreeSet;

use serde::Serialize;

use super::vocabulary::*;
use crate::catalogue::Scope;

/// What a table is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Products,
    Stores,
    MustStock,
    Prices,
    Planograms,
    Targets,
    Displays,
}

impl Kind {
    /// True for the lists whose rows are for certain stores and days.
    pub(super) fn has_scope(self) -> bool {
        matches!(self, Kind::MustStock | Kind::Prices | Kind::Displays)
    }

    /// The name in reports and errors.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Products => "products",
            Kind::Stores => "stores",
            Kind::MustStock => "must-stock products",
            Kind::Prices => "prices",
            Kind::Planograms => "planograms",
            Kind::Targets => "targets",
            Kind::Displays => "displays",
        }
    }
}

/// What a column is about. [`Field::name`] is our own name for it, which files may use too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    Sku,
    Gtin,
    Name,
    Brand,
    Manufacturer,
    Category,
    Size,
    Width,
    Height,
    Own,
    Aliases,
    Family,
    Picture,
    Store,
    Chain,
    Channel,
    SalesRegion,
    StoreGroup,
    Rep,
    Address,
    City,
    Planogram,
    MustStock,
    MinFacings,
    Priority,
    From,
    To,
    Price,
    MinPrice,
    MaxPrice,
    Tolerance,
    Currency,
    Bay,
    Shelf,
    Position,
    Facings,
    FacingShare,
    Weight,
    Displays,
    Material,
    MaterialKind,
}

/// The fields that name a product.
pub const PRODUCT_FIELDS: [Field; 2] = [Field::Sku, Field::Gtin];
/// The fields that say for which stores a rule is.
pub(crate) const SCOPE_FIELDS: [Field; 5] = [
    Field::Store,
    Field::Chain,
    Field::Channel,
    Field::SalesRegion,
    Field::StoreGroup,
];

impl Scope {
    /// The scope that `name` stands for in a column of this field. All stores if the field is not about stores.
    pub(super) fn of(field: Field, name: &str) -> Scope {
        match field {
            Field::Store => Scope::Store(name.to_owned()),
            Field::Chain => Scope::Chain(name.to_owned()),
            Field::Channel => Scope::Channel(name.to_owned()),
            Field::SalesRegion => Scope::Region(name.to_owned()),
            Field::StoreGroup => Scope::Group(name.to_owned()),
            _ => Scope::AllStores,
        }
    }

    /// The field whose column names this scope; `None` for all stores.
    pub(crate) fn field(&self) -> Option<Field> {
        match self {
            Scope::AllStores => None,
            Scope::Store(_) => Some(Field::Store),
            Scope::Chain(_) => Some(Field::Chain),
            Scope::Channel(_) => Some(Field::Channel),
            Scope::Region(_) => Some(Field::SalesRegion),
            Scope::Group(_) => Some(Field::StoreGroup),
        }
    }
}

impl Field {
    /// All fields that tables may have.
    pub fn all() -> BTreeSet<Field> {
        let fields = PLANS.iter().flat_map(|plan| plan.fields);
        fields.map(|(field, _)| *field).collect()
    }

    /// The name that the documentation, reports and errors use.
    pub fn name(self) -> &'static str {
        match self {
            Field::Sku => "sku",
            Field::Gtin => "gtin",
            Field::Name => "name",
            Field::Brand => "brand",
            Field::Manufacturer => "manufacturer",
            Field::Category => "category",
            Field::Size => "size",
            Field::Width => "width_mm",
            Field::Height => "height_mm",
            Field::Own => "own",
            Field::Aliases => "aliases",
            Field::Family => "family",
            Field::Picture => "picture",
            Field::Store => "store",
            Field::Chain => "chain",
            Field::Channel => "channel",
            Field::SalesRegion => "sales_region",
            Field::StoreGroup => "store_group",
            Field::Rep => "rep",
            Field::Address => "address",
            Field::City => "city",
            Field::Planogram => "planogram",
            Field::MustStock => "must_stock",
            Field::MinFacings => "min_facings",
            Field::Priority => "priority",
            Field::From => "from",
            Field::To => "to",
            Field::Price => "price",
            Field::MinPrice => "min_price",
            Field::MaxPrice => "max_price",
            Field::Tolerance => "tolerance",
            Field::Currency => "currency",
            Field::Bay => "bay",
            Field::Shelf => "shelf",
            Field::Position => "position",
            Field::Facings => "facings",
            Field::FacingShare => "facing_share",
            Field::Weight => "weight",
            Field::Displays => "displays",
            Field::Material => "pos_material",
            Field::MaterialKind => "kind",
        }
    }
}

impl Serialize for Field {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(self.name())
    }
}

/// The columns of one kind of table.
pub struct Plan {
    pub kind: Kind,
    /// Each field with its column names, the best matches first. If a name belongs to two fields, its column gets the
    /// first of these fields that no other column has.
    pub fields: &'static [(Field, &'static [&'static str])],
    /// The fields that a table must have: one of each group.
    pub needed: &'static [&'static [Field]],
}

/// Rules that identify a table's kind. Each rule lists groups of fields, and matches if the table has a column from
/// every group. The first matching rule wins.
pub const SIGNS: [(Kind, &[&[Field]]); 18] = {
    use Field::*;
    const PRODUCT: &[Field] = &PRODUCT_FIELDS;
    const SCOPE: &[Field] = &SCOPE_FIELDS;
    const PRICE: &[Field] = &[Price, MinPrice, MaxPrice];
    [
        (Kind::Displays, &[&[Material], &[MaterialKind]]),
        (Kind::Targets, &[&[FacingShare], &[Brand, Category]]),
        (
            Kind::Planograms,
            &[PRODUCT, &[Shelf], &[Planogram, Bay, Position]],
        ),
        (Kind::Planograms, &[PRODUCT, &[Planogram], &[Position]]),
        (Kind::MustStock, &[PRODUCT, &[MustStock, MinFacings, Priority]]),
        (
            Kind::Prices,
            &[PRODUCT, PRICE, &[Store, Chain, Channel, From, To, Tolerance]],
        ),
        (Kind::MustStock, &[PRODUCT, &[Store, Chain, Channel]]),
        (
            Kind::Products,
            &[PRODUCT, &[Brand, Manufacturer, Category, Width, Height, Own]],
        ),
        (Kind::Prices, &[PRODUCT, PRICE]),
        (Kind::MustStock, &[PRODUCT, &[StoreGroup]]),
        (Kind::Displays, &[&[Material], &[Brand, From, To]]),
        // A table with both store names and display counts is a table of displays only if it also has a column for
        // brand or period. Otherwise the next rule makes it a list of stores.
        (Kind::Displays, &[&[Displays], SCOPE, &[Brand, From, To]]),
        (Kind::Stores, &[&[Store], &[Name]]),
        (Kind::Displays, &[&[Displays], SCOPE]),
        (
            Kind::Stores,
            &[
                &[Store],
                &[
                    Chain,
                    Channel,
                    Planogram,
                    SalesRegion,
                    StoreGroup,
                    Rep,
                    Address,
                    City,
                ],
            ],
        ),
        (Kind::Products, &[PRODUCT, &[Name]]),
        // In a list of products, a region may be where a product comes from.
        (Kind::MustStock, &[PRODUCT, &[SalesRegion]]),
        (Kind::Displays, &[&[Displays], &[Brand, From, To]]),
    ]
};

/// The plan of each kind, in the order of [`Kind`].
pub const PLANS: [Plan; 7] = [
    Plan {
        kind: Kind::Products,
        fields: &[
            (Field::Name, &[NAME, DESCRIPTION, PRODUCT]),
            (Field::Sku, &[SKU, PRODUCT, NUMBER]),
            (Field::Gtin, &[GTIN]),
            (Field::Brand, &[BRAND]),
            (
                Field::Manufacturer,
                &["manufacturer maker producer hersteller produzent fabricant fabricante"],
            ),
            (Field::Category, &[CATEGORY]),
            (Field::Size, &[SIZE]),
            (
                Field::Width,
                &["width packwidth productwidth breite packungsbreite largeur ancho anchura"],
            ),
            (
                Field::Height,
                &["height packheight productheight hohe packungshohe hauteur alto altura"],
            ),
            (
                Field::Own,
                &["own ownproduct isown eigen eigene eigenesprodukt produitpropre propre propio"],
            ),
            (
                Field::Aliases,
                &["aliases alias othername othernames anderenamen autresnoms otrosnombres synonyms"],
            ),
            (Field::Family, &[FAMILY]),
            (Field::Picture, &[PICTURE]),
        ],
        needed: &[&[Field::Sku, Field::Gtin], &[Field::Name]],
    },
    Plan {
        kind: Kind::Stores,
        fields: &[
            (Field::Store, &[STORE_NUMBER, STORE, NUMBER]),
            (Field::Name, &[NAME, STORE_NAME, STORE]),
            (Field::Chain, &[CHAIN, ACCOUNT]),
            (Field::Channel, &[CHANNEL]),
            (Field::SalesRegion, &[REGION]),
            (Field::StoreGroup, &[GROUP]),
            (Field::Planogram, &[PLANOGRAM]),
            (Field::Rep, &[REP, REP_EMAIL]),
            (
                Field::Address,
                &["address street streetaddress adresse anschrift strasse rue direccion calle"],
            ),
            (Field::City, &["city town ort stadt ville ciudad localidad"]),
        ],
        needed: &[&[Field::Store]],
    },
    Plan {
        kind: Kind::MustStock,
        fields: &[
            (Field::Sku, &[SKU, PRODUCT]),
            (Field::Gtin, &[GTIN]),
            (Field::Store, &[STORE_NUMBER, STORE, STORE_NAME]),
            (Field::Chain, &[CHAIN, ACCOUNT]),
            (Field::Channel, &[CHANNEL]),
            (Field::SalesRegion, &[REGION]),
            (Field::StoreGroup, &[GROUP]),
            (
                Field::MustStock,
                &[
                    "muststock msl mandatory musthave listed gelistet listung pflichtartikel pflicht obligatoire obligatorio",
                ],
            ),
            (
                Field::MinFacings,
                &[
                    "minfacings minfacing minimumfacings facingsmin mindestfacings mindestfacing",
                    FACINGS,
                ],
            ),
            (
                Field::Priority,
                &["priority prio rank prioritat rang priorite prioridad"],
            ),
            (Field::From, &[FROM]),
            (Field::To, &[TO]),
        ],
        needed: &[&[Field::Sku, Field::Gtin]],
    },
    Plan {
        kind: Kind::Prices,
        fields: &[
            (Field::Sku, &[SKU, PRODUCT]),
            (Field::Gtin, &[GTIN]),
            (Field::Store, &[STORE_NUMBER, STORE, STORE_NAME]),
            (Field::Chain, &[CHAIN, ACCOUNT]),
            (Field::Channel, &[CHANNEL]),
            (Field::SalesRegion, &[REGION]),
            (Field::StoreGroup, &[GROUP]),
            (Field::Price, &[PRICE, OTHER_PRICE]),
            (Field::MinPrice, &[MIN_PRICE]),
            (Field::MaxPrice, &[MAX_PRICE]),
            (
                Field::Tolerance,
                &["tolerance deviation toleranz abweichung ecart tolerancia desviacion"],
            ),
            (
                Field::Currency,
                &["currency currencycode wahrung devise monnaie moneda divisa"],
            ),
            (Field::From, &[FROM]),
            (Field::To, &[TO]),
        ],
        needed: &[
            &[Field::Sku, Field::Gtin],
            &[Field::Price, Field::MinPrice],
            &[Field::Price, Field::MaxPrice],
        ],
    },
    Plan {
        kind: Kind::Planograms,
        fields: &[
            (Field::Planogram, &[PLANOGRAM]),
            (
                Field::Bay,
                &["bay section module modul regal element feld travee modulo"],
            ),
            (
                Field::Shelf,
                &[
                    "shelf shelffromtop shelffrombottom shelfnumber shelfno boden fachboden regalboden ebene etagere tablette niveau balda \
                   estante nivel",
                ],
            ),
            (
                Field::Position,
                &["position positionnumber pos platz place emplacement posicion lugar"],
            ),
            (Field::Sku, &[SKU, PRODUCT]),
            (Field::Gtin, &[GTIN]),
            (Field::Facings, &[FACINGS]),
            (
                Field::Store,
                &[
                    STORE_NUMBER,
                    STORE,
                    STORE_NAME,
                    "stores filialen markte magasins tiendas",
                ],
            ),
            (Field::Chain, &[CHAIN, ACCOUNT]),
            (Field::Channel, &[CHANNEL]),
            (Field::SalesRegion, &[REGION]),
            (Field::StoreGroup, &[GROUP]),
        ],
        needed: &[&[Field::Shelf], &[Field::Position], &[Field::Sku, Field::Gtin]],
    },
    Plan {
        kind: Kind::Targets,
        fields: &[
            (Field::Category, &[CATEGORY]),
            (Field::Brand, &[BRAND]),
            (
                Field::FacingShare,
                &[
                    "facingshare targetfacingshare sharetarget sostarget shareofshelf sos targetsos shelfshare targetshare share regalanteil facinganteil zielanteil \
                   sollanteil anteil partdelineaire partlineaire part cuotadelineal cuota",
                ],
            ),
            (
                Field::Weight,
                &["weight gewicht gewichtung poids ponderation peso ponderacion"],
            ),
        ],
        needed: &[&[Field::Category], &[Field::Brand], &[Field::FacingShare]],
    },
    Plan {
        kind: Kind::Displays,
        fields: &[
            (Field::Store, &[STORE_NUMBER, STORE, STORE_NAME]),
            (Field::Chain, &[CHAIN, ACCOUNT]),
            (Field::Channel, &[CHANNEL]),
            (Field::SalesRegion, &[REGION]),
            (Field::StoreGroup, &[GROUP]),
            (Field::Brand, &[BRAND]),
            (
                Field::Displays,
                &[
                    "displays agreeddisplays numberofdisplays displaycount vereinbartedisplays anzahldisplays \
                   aufsteller anzahlaufsteller presentoirs nombredepresentoirs expositores numerodeexpositores",
                    "display zweitplatzierungen zweitplatzierung presentoir plv expositor exhibidores",
                ],
            ),
            (
                Field::Material,
                &["posmaterial posm promotionalmaterial promomaterial werbemittel"],
            ),
            (
                Field::MaterialKind,
                &["kind posmtype werbemittelart werbemitteltyp"],
            ),
            (Field::Picture, &[PICTURE]),
            (Field::From, &[FROM]),
            (Field::To, &[TO]),
        ],
        needed: &[&[Field::Displays, Field::Material]],
    },
];
