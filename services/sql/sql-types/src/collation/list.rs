//! The list of collations. The names of the variants are stored in the catalog.

use super::Charset::{self, *};
use super::tailoring as t;
use super::weights::Scheme::{self, *};
use serde::{Deserialize, Serialize};

macro_rules! collations {
    ($($variant:ident = $id:literal, $name:literal, $charset:ident, $scheme:expr;)*) => {
        /// One of MySQL's collations.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum Collation {
            $(#[doc = $name] $variant,)*
        }

        impl Collation {
            /// All supported collations.
            pub const ALL: &[Collation] = &[$(Collation::$variant),*];
        }

        /// Id, name, character set and weights, in the order of the variants.
        pub(super) static FACTS: [(u16, &str, Charset, Scheme); Collation::ALL.len()] =
            [$(($id, $name, $charset, $scheme)),*];
    };
}

collations! {
    Utf8mb4AiCi = 255, "utf8mb4_0900_ai_ci", Utf8mb4, Uca900(1);
    Utf8mb4AsCi = 305, "utf8mb4_0900_as_ci", Utf8mb4, Uca900(2);
    Utf8mb4AsCs = 278, "utf8mb4_0900_as_cs", Utf8mb4, Uca900(3);
    Utf8mb4NoPadBin = 309, "utf8mb4_0900_bin", Utf8mb4, Bytes;
    Utf8mb4Bin = 46, "utf8mb4_bin", Utf8mb4, PaddedBytes;
    Utf8mb4GeneralCi = 45, "utf8mb4_general_ci", Utf8mb4, General;
    Utf8mb4UnicodeCi = 224, "utf8mb4_unicode_ci", Utf8mb4, Uca400;
    Utf8mb4Unicode520Ci = 246, "utf8mb4_unicode_520_ci", Utf8mb4, Uca520;
    Utf8mb3GeneralCi = 33, "utf8mb3_general_ci", Utf8mb3, General;
    Utf8mb3Bin = 83, "utf8mb3_bin", Utf8mb3, PaddedBytes;
    Utf8mb3UnicodeCi = 192, "utf8mb3_unicode_ci", Utf8mb3, Uca400;
    Utf8mb3Unicode520Ci = 214, "utf8mb3_unicode_520_ci", Utf8mb3, Uca520;
    AsciiGeneralCi = 11, "ascii_general_ci", Ascii, General;
    AsciiBin = 65, "ascii_bin", Ascii, PaddedBytes;
    Latin1SwedishCi = 8, "latin1_swedish_ci", Latin1, Swedish;
    Latin1GeneralCi = 48, "latin1_general_ci", Latin1, Latin1General;
    Latin1Bin = 47, "latin1_bin", Latin1, Latin1Bytes;
    Binary = 63, "binary", Binary, Bytes;
    GbkChineseCi = 28, "gbk_chinese_ci", Gbk, Coded(Gbk);
    GbkBin = 87, "gbk_bin", Gbk, CodedBytes;
    Gb18030ChineseCi = 248, "gb18030_chinese_ci", Gb18030, Coded(Gb18030);
    Gb18030Bin = 249, "gb18030_bin", Gb18030, CodedBytes;
    Gb18030Unicode520Ci = 250, "gb18030_unicode_520_ci", Gb18030, Uca520;

    Latin1German1Ci = 5, "latin1_german1_ci", Latin1, Tailored(&t::LATIN1_GERMAN1_CI, 1);
    Latin1DanishCi = 15, "latin1_danish_ci", Latin1, Tailored(&t::LATIN1_DANISH_CI, 1);
    Latin1German2Ci = 31, "latin1_german2_ci", Latin1, Tailored(&t::LATIN1_GERMAN2_CI, 1);
    Latin1GeneralCs = 49, "latin1_general_cs", Latin1, Tailored(&t::LATIN1_GENERAL_CS, 1);
    Latin1SpanishCi = 94, "latin1_spanish_ci", Latin1, Tailored(&t::LATIN1_SPANISH_CI, 1);
    Utf8mb3TolowerCi = 76, "utf8mb3_tolower_ci", Utf8mb3, Tailored(&t::TOLOWER, 1);
    Utf8mb3IcelandicCi = 193, "utf8mb3_icelandic_ci", Utf8mb3, Tailored(&t::ICELANDIC, 1);
    Utf8mb3LatvianCi = 194, "utf8mb3_latvian_ci", Utf8mb3, Tailored(&t::LATVIAN, 1);
    Utf8mb3RomanianCi = 195, "utf8mb3_romanian_ci", Utf8mb3, Tailored(&t::ROMANIAN, 1);
    Utf8mb3SlovenianCi = 196, "utf8mb3_slovenian_ci", Utf8mb3, Tailored(&t::SLOVENIAN, 1);
    Utf8mb3PolishCi = 197, "utf8mb3_polish_ci", Utf8mb3, Tailored(&t::POLISH, 1);
    Utf8mb3EstonianCi = 198, "utf8mb3_estonian_ci", Utf8mb3, Tailored(&t::ESTONIAN, 1);
    Utf8mb3SpanishCi = 199, "utf8mb3_spanish_ci", Utf8mb3, Tailored(&t::SPANISH, 1);
    Utf8mb3SwedishCi = 200, "utf8mb3_swedish_ci", Utf8mb3, Tailored(&t::SWEDISH, 1);
    Utf8mb3TurkishCi = 201, "utf8mb3_turkish_ci", Utf8mb3, Tailored(&t::TURKISH, 1);
    Utf8mb3CzechCi = 202, "utf8mb3_czech_ci", Utf8mb3, Tailored(&t::CZECH, 1);
    Utf8mb3DanishCi = 203, "utf8mb3_danish_ci", Utf8mb3, Tailored(&t::DANISH, 1);
    Utf8mb3LithuanianCi = 204, "utf8mb3_lithuanian_ci", Utf8mb3, Tailored(&t::LITHUANIAN, 1);
    Utf8mb3SlovakCi = 205, "utf8mb3_slovak_ci", Utf8mb3, Tailored(&t::SLOVAK, 1);
    Utf8mb3Spanish2Ci = 206, "utf8mb3_spanish2_ci", Utf8mb3, Tailored(&t::SPANISH2, 1);
    Utf8mb3RomanCi = 207, "utf8mb3_roman_ci", Utf8mb3, Tailored(&t::ROMAN, 1);
    Utf8mb3PersianCi = 208, "utf8mb3_persian_ci", Utf8mb3, Tailored(&t::PERSIAN, 1);
    Utf8mb3EsperantoCi = 209, "utf8mb3_esperanto_ci", Utf8mb3, Tailored(&t::ESPERANTO, 1);
    Utf8mb3HungarianCi = 210, "utf8mb3_hungarian_ci", Utf8mb3, Tailored(&t::HUNGARIAN, 1);
    Utf8mb3SinhalaCi = 211, "utf8mb3_sinhala_ci", Utf8mb3, Tailored(&t::SINHALA, 1);
    Utf8mb3German2Ci = 212, "utf8mb3_german2_ci", Utf8mb3, Tailored(&t::GERMAN2, 1);
    Utf8mb3CroatianCi = 213, "utf8mb3_croatian_ci", Utf8mb3, Tailored(&t::CROATIAN, 1);
    Utf8mb3VietnameseCi = 215, "utf8mb3_vietnamese_ci", Utf8mb3, Tailored(&t::VIETNAMESE, 1);
    Utf8mb3GeneralMysql500Ci = 223, "utf8mb3_general_mysql500_ci", Utf8mb3, Tailored(&t::MYSQL500, 1);
    Utf8mb4IcelandicCi = 225, "utf8mb4_icelandic_ci", Utf8mb4, Tailored(&t::ICELANDIC, 1);
    Utf8mb4LatvianCi = 226, "utf8mb4_latvian_ci", Utf8mb4, Tailored(&t::LATVIAN, 1);
    Utf8mb4RomanianCi = 227, "utf8mb4_romanian_ci", Utf8mb4, Tailored(&t::ROMANIAN, 1);
    Utf8mb4SlovenianCi = 228, "utf8mb4_slovenian_ci", Utf8mb4, Tailored(&t::SLOVENIAN, 1);
    Utf8mb4PolishCi = 229, "utf8mb4_polish_ci", Utf8mb4, Tailored(&t::POLISH, 1);
    Utf8mb4EstonianCi = 230, "utf8mb4_estonian_ci", Utf8mb4, Tailored(&t::ESTONIAN, 1);
    Utf8mb4SpanishCi = 231, "utf8mb4_spanish_ci", Utf8mb4, Tailored(&t::SPANISH, 1);
    Utf8mb4SwedishCi = 232, "utf8mb4_swedish_ci", Utf8mb4, Tailored(&t::SWEDISH, 1);
    Utf8mb4TurkishCi = 233, "utf8mb4_turkish_ci", Utf8mb4, Tailored(&t::TURKISH, 1);
    Utf8mb4CzechCi = 234, "utf8mb4_czech_ci", Utf8mb4, Tailored(&t::CZECH, 1);
    Utf8mb4DanishCi = 235, "utf8mb4_danish_ci", Utf8mb4, Tailored(&t::DANISH, 1);
    Utf8mb4LithuanianCi = 236, "utf8mb4_lithuanian_ci", Utf8mb4, Tailored(&t::LITHUANIAN, 1);
    Utf8mb4SlovakCi = 237, "utf8mb4_slovak_ci", Utf8mb4, Tailored(&t::SLOVAK, 1);
    Utf8mb4Spanish2Ci = 238, "utf8mb4_spanish2_ci", Utf8mb4, Tailored(&t::SPANISH2, 1);
    Utf8mb4RomanCi = 239, "utf8mb4_roman_ci", Utf8mb4, Tailored(&t::ROMAN, 1);
    Utf8mb4PersianCi = 240, "utf8mb4_persian_ci", Utf8mb4, Tailored(&t::PERSIAN, 1);
    Utf8mb4EsperantoCi = 241, "utf8mb4_esperanto_ci", Utf8mb4, Tailored(&t::ESPERANTO, 1);
    Utf8mb4HungarianCi = 242, "utf8mb4_hungarian_ci", Utf8mb4, Tailored(&t::HUNGARIAN, 1);
    Utf8mb4SinhalaCi = 243, "utf8mb4_sinhala_ci", Utf8mb4, Tailored(&t::SINHALA, 1);
    Utf8mb4German2Ci = 244, "utf8mb4_german2_ci", Utf8mb4, Tailored(&t::GERMAN2, 1);
    Utf8mb4CroatianCi = 245, "utf8mb4_croatian_ci", Utf8mb4, Tailored(&t::CROATIAN, 1);
    Utf8mb4VietnameseCi = 247, "utf8mb4_vietnamese_ci", Utf8mb4, Tailored(&t::VIETNAMESE, 1);
    Utf8mb4DePbAiCi = 256, "utf8mb4_de_pb_0900_ai_ci", Utf8mb4, Tailored(&t::DE_PB, 1);
    Utf8mb4IsAiCi = 257, "utf8mb4_is_0900_ai_ci", Utf8mb4, Tailored(&t::IS, 1);
    Utf8mb4LvAiCi = 258, "utf8mb4_lv_0900_ai_ci", Utf8mb4, Tailored(&t::LV, 1);
    Utf8mb4RoAiCi = 259, "utf8mb4_ro_0900_ai_ci", Utf8mb4, Tailored(&t::RO, 1);
    Utf8mb4SlAiCi = 260, "utf8mb4_sl_0900_ai_ci", Utf8mb4, Tailored(&t::SL, 1);
    Utf8mb4PlAiCi = 261, "utf8mb4_pl_0900_ai_ci", Utf8mb4, Tailored(&t::PL, 1);
    Utf8mb4EtAiCi = 262, "utf8mb4_et_0900_ai_ci", Utf8mb4, Tailored(&t::ET, 1);
    Utf8mb4EsAiCi = 263, "utf8mb4_es_0900_ai_ci", Utf8mb4, Tailored(&t::ES, 1);
    Utf8mb4SvAiCi = 264, "utf8mb4_sv_0900_ai_ci", Utf8mb4, Tailored(&t::SV, 1);
    Utf8mb4TrAiCi = 265, "utf8mb4_tr_0900_ai_ci", Utf8mb4, Tailored(&t::TR, 1);
    Utf8mb4CsAiCi = 266, "utf8mb4_cs_0900_ai_ci", Utf8mb4, Tailored(&t::CS, 1);
    Utf8mb4DaAiCi = 267, "utf8mb4_da_0900_ai_ci", Utf8mb4, Tailored(&t::DA, 1);
    Utf8mb4LtAiCi = 268, "utf8mb4_lt_0900_ai_ci", Utf8mb4, Tailored(&t::LT, 1);
    Utf8mb4SkAiCi = 269, "utf8mb4_sk_0900_ai_ci", Utf8mb4, Tailored(&t::SK, 1);
    Utf8mb4EsTradAiCi = 270, "utf8mb4_es_trad_0900_ai_ci", Utf8mb4, Tailored(&t::ES_TRAD, 1);
    Utf8mb4LaAiCi = 271, "utf8mb4_la_0900_ai_ci", Utf8mb4, Tailored(&t::LA, 1);
    Utf8mb4EoAiCi = 273, "utf8mb4_eo_0900_ai_ci", Utf8mb4, Tailored(&t::EO, 1);
    Utf8mb4HuAiCi = 274, "utf8mb4_hu_0900_ai_ci", Utf8mb4, Tailored(&t::HU, 1);
    Utf8mb4HrAiCi = 275, "utf8mb4_hr_0900_ai_ci", Utf8mb4, Tailored(&t::HR, 1);
    Utf8mb4ViAiCi = 277, "utf8mb4_vi_0900_ai_ci", Utf8mb4, Tailored(&t::VI, 1);
    Utf8mb4DePbAsCs = 279, "utf8mb4_de_pb_0900_as_cs", Utf8mb4, Tailored(&t::DE_PB, 3);
    Utf8mb4IsAsCs = 280, "utf8mb4_is_0900_as_cs", Utf8mb4, Tailored(&t::IS, 3);
    Utf8mb4LvAsCs = 281, "utf8mb4_lv_0900_as_cs", Utf8mb4, Tailored(&t::LV, 3);
    Utf8mb4RoAsCs = 282, "utf8mb4_ro_0900_as_cs", Utf8mb4, Tailored(&t::RO, 3);
    Utf8mb4SlAsCs = 283, "utf8mb4_sl_0900_as_cs", Utf8mb4, Tailored(&t::SL, 3);
    Utf8mb4PlAsCs = 284, "utf8mb4_pl_0900_as_cs", Utf8mb4, Tailored(&t::PL, 3);
    Utf8mb4EtAsCs = 285, "utf8mb4_et_0900_as_cs", Utf8mb4, Tailored(&t::ET, 3);
    Utf8mb4EsAsCs = 286, "utf8mb4_es_0900_as_cs", Utf8mb4, Tailored(&t::ES, 3);
    Utf8mb4SvAsCs = 287, "utf8mb4_sv_0900_as_cs", Utf8mb4, Tailored(&t::SV, 3);
    Utf8mb4TrAsCs = 288, "utf8mb4_tr_0900_as_cs", Utf8mb4, Tailored(&t::TR, 3);
    Utf8mb4CsAsCs = 289, "utf8mb4_cs_0900_as_cs", Utf8mb4, Tailored(&t::CS, 3);
    Utf8mb4LtAsCs = 291, "utf8mb4_lt_0900_as_cs", Utf8mb4, Tailored(&t::LT, 3);
    Utf8mb4SkAsCs = 292, "utf8mb4_sk_0900_as_cs", Utf8mb4, Tailored(&t::SK, 3);
    Utf8mb4EsTradAsCs = 293, "utf8mb4_es_trad_0900_as_cs", Utf8mb4, Tailored(&t::ES_TRAD, 3);
    Utf8mb4LaAsCs = 294, "utf8mb4_la_0900_as_cs", Utf8mb4, Tailored(&t::LA, 3);
    Utf8mb4EoAsCs = 296, "utf8mb4_eo_0900_as_cs", Utf8mb4, Tailored(&t::EO, 3);
    Utf8mb4HuAsCs = 297, "utf8mb4_hu_0900_as_cs", Utf8mb4, Tailored(&t::HU, 3);
    Utf8mb4HrAsCs = 298, "utf8mb4_hr_0900_as_cs", Utf8mb4, Tailored(&t::HR, 3);
    Utf8mb4ViAsCs = 300, "utf8mb4_vi_0900_as_cs", Utf8mb4, Tailored(&t::VI, 3);
    Utf8mb4JaAsCs = 303, "utf8mb4_ja_0900_as_cs", Utf8mb4, Tailored(&t::JA, 3);
    Utf8mb4JaAsCsKs = 304, "utf8mb4_ja_0900_as_cs_ks", Utf8mb4, Tailored(&t::JA, 4);
    Utf8mb4RuAiCi = 306, "utf8mb4_ru_0900_ai_ci", Utf8mb4, Tailored(&t::RU, 1);
    Utf8mb4RuAsCs = 307, "utf8mb4_ru_0900_as_cs", Utf8mb4, Tailored(&t::RU, 3);
    Utf8mb4NbAiCi = 310, "utf8mb4_nb_0900_ai_ci", Utf8mb4, Tailored(&t::NB, 1);
    Utf8mb4NbAsCs = 311, "utf8mb4_nb_0900_as_cs", Utf8mb4, Tailored(&t::NB, 3);
    Utf8mb4NnAiCi = 312, "utf8mb4_nn_0900_ai_ci", Utf8mb4, Tailored(&t::NB, 1);
    Utf8mb4NnAsCs = 313, "utf8mb4_nn_0900_as_cs", Utf8mb4, Tailored(&t::NB, 3);
    Utf8mb4SrLatnAiCi = 314, "utf8mb4_sr_latn_0900_ai_ci", Utf8mb4, Tailored(&t::HR, 1);
    Utf8mb4SrLatnAsCs = 315, "utf8mb4_sr_latn_0900_as_cs", Utf8mb4, Tailored(&t::HR, 3);
    Utf8mb4BsAiCi = 316, "utf8mb4_bs_0900_ai_ci", Utf8mb4, Tailored(&t::HR, 1);
    Utf8mb4BsAsCs = 317, "utf8mb4_bs_0900_as_cs", Utf8mb4, Tailored(&t::HR, 3);
    Utf8mb4BgAiCi = 318, "utf8mb4_bg_0900_ai_ci", Utf8mb4, Tailored(&t::RU, 1);
    Utf8mb4BgAsCs = 319, "utf8mb4_bg_0900_as_cs", Utf8mb4, Tailored(&t::RU, 3);
    Utf8mb4GlAiCi = 320, "utf8mb4_gl_0900_ai_ci", Utf8mb4, Tailored(&t::ES, 1);
    Utf8mb4GlAsCs = 321, "utf8mb4_gl_0900_as_cs", Utf8mb4, Tailored(&t::ES, 3);
    Utf8mb4MnCyrlAiCi = 322, "utf8mb4_mn_cyrl_0900_ai_ci", Utf8mb4, Tailored(&t::RU, 1);
    Utf8mb4MnCyrlAsCs = 323, "utf8mb4_mn_cyrl_0900_as_cs", Utf8mb4, Tailored(&t::RU, 3);
    Big5ChineseCi = 1, "big5_chinese_ci", Big5, Coded(Big5);
    Big5Bin = 84, "big5_bin", Big5, CodedBytes;
    Cp1250GeneralCi = 26, "cp1250_general_ci", Cp1250, Coded(Cp1250);
    Cp1250Bin = 66, "cp1250_bin", Cp1250, CodedBytes;
    Cp1251Bin = 50, "cp1251_bin", Cp1251, CodedBytes;
    Cp1251GeneralCi = 51, "cp1251_general_ci", Cp1251, Coded(Cp1251);
    Cp1256GeneralCi = 57, "cp1256_general_ci", Cp1256, Coded(Cp1256);
    Cp1256Bin = 67, "cp1256_bin", Cp1256, CodedBytes;
    Cp1257Bin = 58, "cp1257_bin", Cp1257, CodedBytes;
    Cp1257GeneralCi = 59, "cp1257_general_ci", Cp1257, Coded(Cp1257);
    Cp850GeneralCi = 4, "cp850_general_ci", Cp850, Coded(Cp850);
    Cp850Bin = 80, "cp850_bin", Cp850, CodedBytes;
    Cp852GeneralCi = 40, "cp852_general_ci", Cp852, Coded(Cp852);
    Cp852Bin = 81, "cp852_bin", Cp852, CodedBytes;
    Cp866GeneralCi = 36, "cp866_general_ci", Cp866, Coded(Cp866);
    Cp866Bin = 68, "cp866_bin", Cp866, CodedBytes;
    Cp932JapaneseCi = 95, "cp932_japanese_ci", Cp932, Coded(Cp932);
    Cp932Bin = 96, "cp932_bin", Cp932, CodedBytes;
    EuckrKoreanCi = 19, "euckr_korean_ci", Euckr, Coded(Euckr);
    EuckrBin = 85, "euckr_bin", Euckr, CodedBytes;
    Gb2312ChineseCi = 24, "gb2312_chinese_ci", Gb2312, Coded(Gb2312);
    Gb2312Bin = 86, "gb2312_bin", Gb2312, CodedBytes;
    GreekGeneralCi = 25, "greek_general_ci", Greek, Coded(Greek);
    GreekBin = 70, "greek_bin", Greek, CodedBytes;
    HebrewGeneralCi = 16, "hebrew_general_ci", Hebrew, Coded(Hebrew);
    HebrewBin = 71, "hebrew_bin", Hebrew, CodedBytes;
    Koi8rGeneralCi = 7, "koi8r_general_ci", Koi8r, Coded(Koi8r);
    Koi8rBin = 74, "koi8r_bin", Koi8r, CodedBytes;
    Koi8uGeneralCi = 22, "koi8u_general_ci", Koi8u, Coded(Koi8u);
    Koi8uBin = 75, "koi8u_bin", Koi8u, CodedBytes;
    Latin2GeneralCi = 9, "latin2_general_ci", Latin2, Coded(Latin2);
    Latin2Bin = 77, "latin2_bin", Latin2, CodedBytes;
    Latin5TurkishCi = 30, "latin5_turkish_ci", Latin5, Coded(Latin5);
    Latin5Bin = 78, "latin5_bin", Latin5, CodedBytes;
}
