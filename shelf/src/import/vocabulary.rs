//! What customers call the columns of their files, and other words that the import knows.
//!
//! The names are normalised as by [`rebound_text::loose_name`]: letters and digits only, without accents. One string holds
//! several names, with spaces between them.

use rebound_text::loose_name;

/// True if one of the `names` is `name`.
pub fn has_name(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// The normalised words of a text.
pub fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| c.is_whitespace() || c.is_ascii_punctuation());
    words.map(loose_name).filter(|word| !word.is_empty())
}

/// True if the text has a word that is one of the `names`.
pub fn has_word(names: &str, text: &str) -> bool {
    words(text).any(|word| has_name(names, &word))
}

/// True if the text has a word such as `store` or `cluster`.
pub fn announces_stores(text: &str) -> bool {
    [STORE, CHAIN, GROUP, REGION]
        .iter()
        .any(|names| has_word(names, text))
}

/// Names for the number of a product in the customer's own system.
pub const SKU: &str = "sku articlenumber articleno articleid articlecode itemnumber itemno itemid \
     itemcode productnumber productno productid productcode material materialnumber materialno \
     artikelnummer artikelnr artnr artikelid artikelcode produktnummer produktnr materialnummer \
     materialnr bestellnummer reference ref refarticle codearticle numeroarticle codeproduit \
     referencia codigoarticulo numeroarticulo codigoproducto skucode skuid skuno skunumber productsku \
     itemsku matnr";
/// Names for a product's number or name.
pub const PRODUCT: &str = "article item product artikel produkt produit articulo producto";
/// Generic column names for an identifier, such as `id`. They mean the identifier of whatever the table lists.
pub const NUMBER: &str = "number no nr num nummer id code numero codigo";
pub const GTIN: &str = "gtin ean upc barcode gtin13 gtin14 ean13 ean8 eancode upccode eannummer \
     gtinnummer strichcode codebarres codeean codigodebarras codigobarras codigoean eanupc gtinean";
pub const NAME: &str = "name title productname itemname articlename bezeichnung artikelbezeichnung \
     artikelname produktname produktbezeichnung artikeltext materialkurztext nom libelle designation \
     libelleproduit nomproduit nombre nombreproducto denominacion name1 skuname skudescription";
pub const DESCRIPTION: &str = "description itemdescription productdescription beschreibung descripcion";
/// Names for a picture. A column's name may also have a number, as in `picture 2`, and one of the [`LINK`] words.
pub const PICTURE: &str = "picture pictures pic image images img photo photos packshot packshots productpicture \
     productimage productimages productphoto mainimage frontimage imagefront additionalimage bild bilder produktbild \
     produktbilder artikelbild foto fotos produktfoto abbildung visuel imageproduit photoproduit imagen imagenes";
/// Words before or after a name for a picture, as in `Image URL`.
pub const LINK: &str =
    "url urls link links src path file files filename name datei dateiname pfad lien fichier";
pub const BRAND: &str = "brand brandname marke markenname marque marca";
pub const CATEGORY: &str = "category categoryname productgroup productcategory kategorie warengruppe \
     produktgruppe categorie rayon famille categoria familia warengrp";
/// Names for one design in all its sizes. An ERP's `product family`, `famille` or `familia` is a category instead.
pub const FAMILY: &str = "family familyname designfamily packfamily sizefamily packdesign baseproduct designfamilie \
     packungsdesign basisprodukt basisartikel famillededesign produitdebase familiadediseno productobase";
pub const SIZE: &str = "size packsize content netcontent grosse packungsgrosse inhalt fullmenge \
     contenance taille contenido tamano formato";
pub const STORE_NUMBER: &str = "storenumber storeno storeid storecode shopnumber shopid outletnumber \
     outletid filialnummer filialnr filialid marktnummer marktnr marktid codemagasin numeromagasin \
     codigotienda numerotienda pos posnumber pointofsale storenr outletcode shopcode kundennummer \
     kundennr customernumber customerno customerid";
/// Names for a store's number or name.
pub const STORE: &str = "store shop outlet filiale markt verkaufsstelle magasin tienda customer kunde \
     client cliente";
pub const STORE_NAME: &str = "storename shopname outletname filialname marktname nommagasin nomdumagasin \
     nombretienda customername kundenname nomclient";
/// Lists of stores and of people share these two.
pub const REP: &str = "rep salesrep fieldrep repname salesrepname representative salesrepresentative fieldrepresentative \
     salesperson merchandiser aussendienst aussendienstmitarbeiter vertreter commercial representant vendedor representante";
pub const REP_EMAIL: &str = "repemail salesrepemail representativeemail salesrepresentativeemail";
pub const CHAIN: &str = "chain banner retailer kette handelskette vertriebslinie enseigne cadena";
pub const CHANNEL: &str = "channel storetype storeformat vertriebskanal kanal vertriebstyp canal \
     typemagasin tipotienda";
pub const PLANOGRAM: &str = "planogram planograms planogramname pog planogramm planogrammname regalplan \
     planogramme planograma pogname";
pub const FACINGS: &str = "facings facing frontstucke anzahlfacings frentes";
pub const PRICE: &str = "price retailprice shelfprice sellingprice rrp preis verkaufspreis vkpreis vk uvp \
     ladenpreis regalpreis prix prixdevente precio precioventa pvp unitprice listprice \
     recommendedprice prixttc";
pub const FROM: &str = "from validfrom startdate start gultigab gultigvon von ab beginn du debut \
     datedebut valabledu desde fechainicio datefrom validfromdate fromdate starts begin since effective effectivedate \
     startdatum aktionsbeginn inicio";
pub const TO: &str = "to until validto validuntil enddate end gultigbis bis ende au fin datefin valableau \
     hasta fechafin dateto validtodate todate ends till thru through expiry expires expiration \
     enddatum aktionsende";
pub const ACCOUNT: &str = "account keyaccount accountname retailername chainname";
pub const REGION: &str = "region salesregion regionname territory salesterritory vertriebsregion vertriebsgebiet gebiet \
     regioncommerciale regiondeventas";
pub const GROUP: &str = "storegroup cluster storecluster clustername outletcluster storetier storegrade storesegment \
     filialgruppe filialcluster marktgruppe groupedemagasins grupodetiendas";
/// Names for a price that count only if no column has one of [`PRICE`].
pub const OTHER_PRICE: &str =
    "rsp srp msrp aktionspreis sollpreis normalpreis pvc prezzo prijs pris preco cena";
pub const MIN_PRICE: &str = "minprice pricefrom minimumprice pricemin lowestprice mindestpreis minpreis preismin prixmin \
     prixminimum preciominimo preciomin";
pub const MAX_PRICE: &str = "maxprice priceto maximumprice pricemax highestprice hochstpreis maxpreis preismax prixmax \
     prixmaximum preciomaximo preciomax";
/// Words that may stand beside the name of a column of prices, as in `Promo price incl. VAT`.
pub const BESIDE_PRICE: &str = "promo promotion promotional offer sale sales target agreed regular normal standard \
     consumer suggested recommended retail selling shelf new current gross brutto incl inc inkl vat tax mwst ttc \
     conseille in en each";
/// Words that may stand beside the name of a first or last day, as in `Effective from`.
pub const BESIDE_DAY: &str = "effective eff valid validity active promo promotion offer price listed listing period \
     campaign applies date day on gultig aktion datum de valable validite fecha valido vigente vigencia";
/// Words in the name of a column whose amounts are not those on a shelf's tags.
pub const NOT_ON_TAG: &str = "net netto cost wholesale purchase margin vat tax ek";
/// Names of columns that narrow no rule, besides those of the products' and the stores' own fields.
pub const HARMLESS: &str = "note notes comment comments remark remarks bemerkung kommentar commentaire comentario \
     observaciones address city town postcode zip ort plz subcategory variant flavour flavor unit uom vat margin cost total";
/// What people write for "all stores".
pub const ALL_STORES: &str = "all alle tous toutes todos todas any allstores allchains allchannels allregions \
     allclusters allefilialen allemarkte touslesmagasins todaslastiendas national nationwide";
/// Words that mark a row or column of sums.
pub const TOTAL: &str = "total totals subtotal grandtotal sum summe zwischensumme gesamtsumme gesamt ergebnis \
     gesamtergebnis insgesamt totalgeneral soustotal totale totaal totalt razem suma итого";
/// Words for the lowest shelf.
pub const BOTTOM: &str = "bottom floor unten bas abajo";
/// Words in the name of a file or sheet that say what it lists.
pub const ABOUT_MUST_STOCK: &str = "must muststock musthave msl pflichtsortiment pflichtartikel";
pub const ABOUT_PRICES: &str = "price prices pricelist rrp preise preisliste prix tarif precios";
/// Words in a title that may limit the days of the rules below it.
pub const ABOUT_DAYS: &str = "valid effective until promo promotion week gultig aktion kw valable valido";
