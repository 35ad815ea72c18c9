//! What customers call the columns of their files. Start with [`Field`] and [`Kind`].
//!
//! The names here are normalised: letters and digits only, without accents. One string holds several names, with spaces
//! between them.

use std::collections::BTreeSet;

use serde::Serialize;

/// What a table is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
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
    Picture,
    Store,
    Chain,
    Channel,
    Planogram,
    MustStock,
    MinFacings,
    Priority,
    From,
    To,
    Price,
    Tolerance,
    Currency,
    Bay,
    Shelf,
    Position,
    Facings,
    FacingShare,
    Weight,
    Displays,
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
            Field::Picture => "picture",
            Field::Store => "store",
            Field::Chain => "chain",
            Field::Channel => "channel",
            Field::Planogram => "planogram",
            Field::MustStock => "must_stock",
            Field::MinFacings => "min_facings",
            Field::Priority => "priority",
            Field::From => "from",
            Field::To => "to",
            Field::Price => "price",
            Field::Tolerance => "tolerance",
            Field::Currency => "currency",
            Field::Bay => "bay",
            Field::Shelf => "shelf",
            Field::Position => "position",
            Field::Facings => "facings",
            Field::FacingShare => "facing_share",
            Field::Weight => "weight",
            Field::Displays => "displays",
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
pub const SIGNS: [(Kind, &[&[Field]]); 14] = {
    use Field::*;
    const PRODUCT: &[Field] = &[Sku, Gtin];
    const SCOPE: &[Field] = &[Store, Chain, Channel];
    [
        (Kind::Targets, &[&[FacingShare], &[Brand, Category]]),
        (
            Kind::Planograms,
            &[PRODUCT, &[Shelf], &[Planogram, Bay, Position]],
        ),
        (Kind::Planograms, &[PRODUCT, &[Planogram], &[Position]]),
        (Kind::MustStock, &[PRODUCT, &[MustStock, MinFacings, Priority]]),
        (
            Kind::Prices,
            &[PRODUCT, &[Price], &[Store, Chain, Channel, From, To, Tolerance]],
        ),
        (Kind::MustStock, &[PRODUCT, SCOPE]),
        (
            Kind::Products,
            &[PRODUCT, &[Brand, Manufacturer, Category, Width, Height, Own]],
        ),
        (Kind::Prices, &[PRODUCT, &[Price]]),
        // A table with both store names and display counts is a table of displays only if it also has a column for
        // brand or period. Otherwise the next rule makes it a list of stores.
        (Kind::Displays, &[&[Displays], SCOPE, &[Brand, From, To]]),
        (Kind::Stores, &[&[Store], &[Name]]),
        (Kind::Displays, &[&[Displays], SCOPE]),
        (Kind::Stores, &[&[Store], &[Chain, Channel, Planogram]]),
        (Kind::Products, &[PRODUCT, &[Name]]),
        (Kind::Displays, &[&[Displays], &[Brand, From, To]]),
    ]
};

/// The plan of each kind.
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
            (Field::Picture, &[PICTURE]),
        ],
        needed: &[&[Field::Sku, Field::Gtin], &[Field::Name]],
    },
    Plan {
        kind: Kind::Stores,
        fields: &[
            (Field::Store, &[STORE_NUMBER, STORE, NUMBER]),
            (Field::Name, &[NAME, STORE_NAME, STORE]),
            (Field::Chain, &[CHAIN]),
            (Field::Channel, &[CHANNEL]),
            (Field::Planogram, &[PLANOGRAM]),
        ],
        needed: &[&[Field::Store]],
    },
    Plan {
        kind: Kind::MustStock,
        fields: &[
            (Field::Sku, &[SKU, PRODUCT]),
            (Field::Gtin, &[GTIN]),
            (Field::Store, &[STORE_NUMBER, STORE, STORE_NAME]),
            (Field::Chain, &[CHAIN]),
            (Field::Channel, &[CHANNEL]),
            (
                Field::MustStock,
                &[
                    "muststock musthave listed gelistet listung pflichtartikel pflicht obligatoire obligatorio",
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
            (Field::Chain, &[CHAIN]),
            (Field::Channel, &[CHANNEL]),
            (Field::Price, &[PRICE]),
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
        needed: &[&[Field::Sku, Field::Gtin], &[Field::Price]],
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
                    "shelf shelfnumber shelfno boden fachboden regalboden ebene etagere tablette niveau balda \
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
            (Field::Chain, &[CHAIN]),
            (Field::Channel, &[CHANNEL]),
        ],
        needed: &[
            &[Field::Planogram, Field::Store],
            &[Field::Shelf],
            &[Field::Position],
            &[Field::Sku, Field::Gtin],
        ],
    },
    Plan {
        kind: Kind::Targets,
        fields: &[
            (Field::Category, &[CATEGORY]),
            (Field::Brand, &[BRAND]),
            (
                Field::FacingShare,
                &[
                    "facingshare shareofshelf sos targetsos shelfshare targetshare share regalanteil facinganteil zielanteil \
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
            (Field::Chain, &[CHAIN]),
            (Field::Channel, &[CHANNEL]),
            (Field::Brand, &[BRAND]),
            (
                Field::Displays,
                &[
                    "displays agreeddisplays numberofdisplays displaycount vereinbartedisplays anzahldisplays \
                   aufsteller anzahlaufsteller presentoirs nombredepresentoirs expositores numerodeexpositores",
                    "display zweitplatzierungen zweitplatzierung presentoir plv expositor exhibidores",
                ],
            ),
            (Field::From, &[FROM]),
            (Field::To, &[TO]),
        ],
        needed: &[&[Field::Displays]],
    },
];

/// Names for the number of a product in the customer's own system.
const SKU: &str = "sku articlenumber articleno articleid articlecode itemnumber itemno itemid \
     itemcode productnumber productno productid productcode material materialnumber materialno \
     artikelnummer artikelnr artnr artikelid artikelcode produktnummer produktnr materialnummer \
     materialnr bestellnummer reference ref refarticle codearticle numeroarticle codeproduit \
     referencia codigoarticulo numeroarticulo codigoproducto skucode skuid skuno skunumber productsku \
     itemsku matnr";
/// Names for a product's number or name.
const PRODUCT: &str = "article item product artikel produkt produit articulo producto";
/// Generic column names for an identifier, such as `id`. They mean the identifier of whatever the table lists.
const NUMBER: &str = "number no nr num nummer id code numero codigo";
const GTIN: &str = "gtin ean upc barcode gtin13 gtin14 ean13 ean8 eancode upccode eannummer \
     gtinnummer strichcode codebarres codeean codigodebarras codigobarras codigoean eanupc gtinean";
const NAME: &str = "name title productname itemname articlename bezeichnung artikelbezeichnung \
     artikelname produktname produktbezeichnung artikeltext materialkurztext nom libelle designation \
     libelleproduit nomproduit nombre nombreproducto denominacion name1 skuname skudescription";
const DESCRIPTION: &str = "description itemdescription productdescription beschreibung descripcion";
/// Names for a picture. A column's name may also have a number, as in `picture 2`, and one of the [`LINK`] words.
pub const PICTURE: &str = "picture pictures pic image images img photo photos packshot packshots productpicture \
     productimage productimages productphoto mainimage frontimage imagefront additionalimage bild bilder produktbild \
     produktbilder artikelbild foto fotos produktfoto abbildung visuel imageproduit photoproduit imagen imagenes";
/// Words before or after a name for a picture, as in `Image URL`.
pub const LINK: &str =
    "url urls link links src path file files filename name datei dateiname pfad lien fichier";
const BRAND: &str = "brand brandname marke markenname marque marca";
const CATEGORY: &str = "category categoryname productgroup productcategory kategorie warengruppe \
     produktgruppe categorie rayon famille categoria familia warengrp";
const SIZE: &str = "size packsize content netcontent grosse packungsgrosse inhalt fullmenge \
     contenance taille contenido tamano formato";
const STORE_NUMBER: &str = "storenumber storeno storeid storecode shopnumber shopid outletnumber \
     outletid filialnummer filialnr filialid marktnummer marktnr marktid codemagasin numeromagasin \
     codigotienda numerotienda pos posnumber pointofsale storenr outletcode shopcode kundennummer \
     kundennr customernumber customerno customerid";
/// Names for a store's number or name.
const STORE: &str = "store shop outlet filiale markt verkaufsstelle magasin tienda customer kunde \
     client cliente";
const STORE_NAME: &str = "storename shopname outletname filialname marktname nommagasin nomdumagasin \
     nombretienda customername kundenname nomclient";
const CHAIN: &str = "chain banner retailer kette handelskette vertriebslinie enseigne cadena";
const CHANNEL: &str = "channel storetype storeformat vertriebskanal kanal vertriebstyp canal \
     typemagasin tipotienda";
const PLANOGRAM: &str = "planogram planograms planogramname pog planogramm planogrammname regalplan \
     planogramme planograma pogname";
const FACINGS: &str = "facings facing frontstucke anzahlfacings frentes";
const PRICE: &str = "price retailprice shelfprice sellingprice rrp preis verkaufspreis vkpreis vk uvp \
     ladenpreis regalpreis prix prixdevente precio precioventa pvp unitprice listprice \
     recommendedprice prixttc";
const FROM: &str = "from validfrom startdate start gultigab gultigvon von ab beginn du debut \
     datedebut valabledu desde fechainicio datefrom validfromdate";
const TO: &str = "to until validto validuntil enddate end gultigbis bis ende au fin datefin valableau \
     hasta fechafin dateto validtodate";
