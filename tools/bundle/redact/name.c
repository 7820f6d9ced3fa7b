/* What a name says of its value. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

#define WORD(word)             \
    {                          \
        word, sizeof(word) - 1 \
    }
typedef struct word {
    const char *text;
    size_t size;
} word;

/* Ends of names, in lower case, without what separates words. */
static const word secrets[] = {
    WORD("requirepass"),
    WORD("storepass"),
    WORD("keypass"),
    WORD("userpass"),
    WORD("masterauth"),
    WORD("secret"),
    WORD("secrets"),
    WORD("token"),
    WORD("tokens"),
    WORD("apikey"),
    WORD("apikeys"),
    WORD("accesskey"),
    WORD("accesskeyid"),
    WORD("secretkey"),
    WORD("secretkeybase"),
    WORD("privatekey"),
    WORD("privatekeys"),
    WORD("signingkey"),
    WORD("encryptionkey"),
    WORD("encryptkey"),
    WORD("sessionkey"),
    WORD("authkey"),
    WORD("authenticationkey"),
    WORD("gossipkey"),
    WORD("gossipkeys"),
    WORD("gossipkeyring"),
    WORD("accountkey"),
    WORD("clientkey"),
    WORD("networkkey"),
    WORD("githuboauth"),
    WORD("gitlaboauth"),
    WORD("bearer"),
    WORD("appkey"),
    WORD("applicationkey"),
    WORD("privkey"),
    WORD("privacykey"),
    WORD("writekey"),
    WORD("serverkey"),
    WORD("servicekey"),
    WORD("adminkey"),
    WORD("storagekey"),
    WORD("devicekey"),
    WORD("setupkey"),
    WORD("joinkey"),
    WORD("integrationkey"),
    WORD("masterkey"),
    WORD("hmackey"),
    WORD("sharedkey"),
    WORD("presharedkey"),
    WORD("unsealkey"),
    WORD("psk"),
    WORD("authorization"),
    WORD("cookie"),
    WORD("credential"),
    WORD("credentials"),
    WORD("webhookurl"),
    WORD("amzsignature"),
    WORD("googsignature"),
    WORD("apisecret"),
    WORD("connectionstring"),
    WORD("accesssignature"),
    WORD("bindpw"),
    WORD("rootpw"),
    WORD("authtok"),
    WORD("cliauth"),
    WORD("dockerconfigjson"),
    WORD("wepkey"),
    WORD("serialkey"),
    WORD("licensekey"),
    WORD("licencekey"),
    WORD("productkey"),
    WORD("recoverykey"),
    WORD("recoverykeys"),
    WORD("securityanswer"),
    WORD("secretanswer"),
    WORD("communitystring"),
    WORD("snmpcommunity"),
    WORD("samlresponse"),
    WORD("samlassertion"),
    WORD("maidenname"),
    /* in other languages */
    WORD("kennwort"),
    WORD("motdepasse"),
    WORD("contraseña"),
    WORD("contrasena"),
    WORD("senha"),
    WORD("wachtwoord"),
    WORD("lösenord"),
    WORD("losenord"),
    WORD("adgangskode"),
    WORD("salasana"),
    WORD("hasło"),
    WORD("haslo"),
    WORD("heslo"),
    WORD("jelszó"),
    WORD("jelszo"),
    WORD("parola"),
    WORD("şifre"),
    WORD("sifre"),
    WORD("ароль"),
    WORD("密码"),
    WORD("密碼"),
    WORD("パスワード"),
    WORD("비밀번호"),
};

/* Short secrets that people type: a few digits are enough. */
static const word codes[] = {
    WORD("verificationcode"),
    WORD("securitycode"),
    WORD("recoverycode"),
    WORD("recoverycodes"),
    WORD("backupcode"),
    WORD("backupcodes"),
    WORD("scratchcodes"),
    WORD("onetimecode"),
    WORD("logincode"),
    WORD("accesscode"),
    WORD("activationcode"),
    WORD("authcode"),
    WORD("authenticationcode"),
    WORD("confirmationcode"),
    WORD("pairingcode"),
    WORD("unlockcode"),
    WORD("resetcode"),
    WORD("facode"),
    WORD("factorcode"),
    WORD("smscode"),
    WORD("alarmcode"),
    WORD("installercode"),
    WORD("doorcode"),
    WORD("entrycode"),
    WORD("totp"),
};

/* Ends that are as often harmless: here the value must look as if chance had made it. */
static const word likely[] = {
    WORD("key"),      WORD("keys"),      WORD("auth"),   WORD("sig"),     WORD("signature"),
    WORD("salt"),     WORD("creds"),     WORD("sid"),    WORD("session"), WORD("sessionid"),
    WORD("sessid"),   WORD("dsn"),       WORD("nonce"),  WORD("code"),    WORD("seed"),
    WORD("clave"),    WORD("pepper"),    WORD("appid"),  WORD("license"), WORD("licence"),
    WORD("mnemonic"), WORD("seedwords"), WORD("phrase"), WORD("hmac"),    WORD("secretid"),
};

/* Before "key": what many programs name so and nobody hides. */
static const word open_keys[] = {
    WORD("public"), WORD("primary"), WORD("foreign"),     WORD("partition"), WORD("sort"),
    WORD("cache"),  WORD("object"),  WORD("idempotency"), WORD("row"),       WORD("index"),
    WORD("hash"),   WORD("unique"),  WORD("translation"), WORD("dedup"),     WORD("shard"),
    WORD("pub"),    WORD("host"),    WORD("lock"),        WORD("message"),   WORD("group"),
    WORD("recv"),   WORD("trusted"), WORD("from"),        WORD("rsa"),       WORD("dsa"),
    WORD("gpg"),    WORD("pgp"),     WORD("websocket"),   WORD("gnupg"),     WORD("type"),
    WORD("status"), WORD("error"),   WORD("exit"),        WORD("source"),    WORD("country"),
};

/* After the name of a secret: still the secret. */
static const word variants[] = {
    WORD("old"),       WORD("new"),    WORD("prod"),     WORD("production"), WORD("dev"),
    WORD("staging"),   WORD("test"),   WORD("live"),     WORD("value"),      WORD("hash"),
    WORD("text"),      WORD("plain"),  WORD("data"),     WORD("primary"),    WORD("secondary"),
    WORD("current"),   WORD("raw"),    WORD("previous"), WORD("backup"),     WORD("string"),
    WORD("encrypted"), WORD("digest"), WORD("base"),     WORD("in"),         WORD("confirmation"),
};

/* After the name of a secret: something about it. */
static const word about[] = {
    WORD("id"),       WORD("ids"),      WORD("file"),      WORD("path"),     WORD("dir"),
    WORD("name"),     WORD("names"),    WORD("ttl"),       WORD("type"),     WORD("count"),
    WORD("length"),   WORD("size"),     WORD("max"),       WORD("min"),      WORD("policy"),
    WORD("policies"), WORD("url"),      WORD("uri"),       WORD("endpoint"), WORD("header"),
    WORD("expiry"),   WORD("expires"),  WORD("at"),        WORD("ref"),      WORD("stdin"),
    WORD("manager"),  WORD("store"),    WORD("enabled"),   WORD("state"),    WORD("status"),
    WORD("version"),  WORD("lifetime"), WORD("timeout"),   WORD("seconds"),  WORD("ms"),
    WORD("provider"), WORD("limit"),    WORD("algorithm"), WORD("usage"),    WORD("kind"),
    WORD("scope"),    WORD("scopes"),   WORD("issuer"),    WORD("audience"), WORD("rotation"),
    WORD("format"),   WORD("request"),  WORD("requests"),
};

/* Whether it has three letters that every name of the tables above has: most words have none. Of these, the two after
 * the first stand here. */
static bool may_be_secret(const uint8_t *name, size_t count)
{
    static const char *const pairs[26] = {
        ['a' - 'a'] = "idnsut",
        ['c' - 'a'] = "laodonoorevcvv",
        ['d' - 'a'] = "sn",
        ['h' - 'a'] = "maoo",
        ['i' - 'a'] = "fr",
        ['k' - 'a'] = "eney",
        ['l' - 'a'] = "icsz",
        ['m' - 'a'] = "dpne",
        ['n' - 'a'] = "on",
        ['o' - 'a'] = "tp",
        ['p' - 'a'] = "asatephrinpiriskssswukwd",
        ['r' - 'a'] = "ol",
        ['s' - 'a'] = "alameceeenesidigkolotrwo",
        ['t' - 'a'] = "anokwo",
        ['u' - 'a'] = "ni",
        ['w' - 'a'] = "or",
    };

    for (size_t i = 0; i < count; i++) {
        size_t letter = (name[i] | 0x20u) - 'a';

        if (name[i] >= 0x80)
            return true;
        for (const char *pair = letter < 26 && i + 2 < count ? pairs[letter] : NULL;
             pair != NULL && *pair != '\0'; pair += 2)
            if ((name[i + 1] | 0x20) == pair[0] && (name[i + 2] | 0x20) == pair[1])
                return true;
    }
    return count >= 2 && (name[count - 2] | 0x20) == 'p' && (name[count - 1] | 0x20) == 'w';
}

/* Whether a secret is named anywhere in it: `password_of_x`. */
static bool names_secret(const char *name, size_t count)
{
    static const char *const begins[] = {"pass", "secr", "toke", "apik", "cred", "priv"};

    if (memmem(name, count, "accountkey", 10) != NULL)
        return true;
    for (size_t i = 0; i + 4 <= count; i++)
        for (size_t begin = 0; begin < CX_COUNT(begins); begin++)
            if (name[i] == begins[begin][0] && memcmp(name + i, begins[begin], 4) == 0)
                return true;
    return false;
}

static bool ends_with(const char *text, size_t count, const word *end)
{
    return count >= end->size && text[count - 1] == end->text[end->size - 1] &&
           memcmp(text + count - end->size, end->text, end->size) == 0;
}

static const word *end_of(const char *text, size_t count, const word *words, size_t words_count)
{
    for (size_t i = 0; i < words_count && count > 0; i++)
        if (ends_with(text, count, &words[i]))
            return &words[i];
    return NULL;
}

/* `passwd`, `Passwort`, `pasword`, `passwrd`, `pass phrase`: the consonants tell, however it is written. */
static bool sounds_like_password(const char *name, size_t count)
{
    static const word ends[] = {WORD("pswrd"), WORD("pswd"), WORD("pswrt"),
                                WORD("psrd"),  WORD("pwrd"), WORD("psphrs"),
                                WORD("psfrs"), WORD("pscd"), WORD("psk")};
    char sound[REDACT_NAME_MAX + 32] = "";
    size_t size = 0;

    for (size_t i = 0; i < count; i++)
        if (strchr("aeiouy", name[i]) == NULL && (size == 0 || sound[size - 1] != name[i]))
            sound[size++] = name[i];
    return end_of(sound, size, ends, CX_COUNT(ends)) != NULL ||
           (size > 0 && sound[size - 1] == 's' &&
            end_of(sound, size - 1, ends, CX_COUNT(ends)) != NULL);
}

/* `db_pass`, `SMTP.PWD`, `pass`: a word of its own, since bypass and compass are none. */
static bool ends_in_word(cx_bytes text, size_t at, size_t size, const char *end)
{
    size_t length = strlen(end), from = at + size - length;

    return size >= length && (text.data[at + size - 1] | 0x20) == end[length - 1] &&
           redact_is_at(text, from, end, true) &&
           (size == length || !isalpha(text.data[from - 1]) ||
            (isupper(text.data[from]) && islower(text.data[from - 1])));
}

static bool ends_in_one(cx_bytes text, size_t at, size_t size, const char *const *ends,
                        size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (ends_in_word(text, at, size, ends[i]))
            return true;
    return false;
}

/* Words that say with the one before them what they are: `API key`, `public key`, `exit code`. */
static bool needs_word_before(cx_bytes text, size_t at, size_t size)
{
    static const char *const words[] = {"key",    "keys",  "code",   "codes",
                                        "phrase", "words", "answer", "string"};

    if (size < 3 || size > 6)
        return false;
    for (size_t i = 0; i < CX_COUNT(words); i++)
        if ((text.data[at] | 0x20) == words[i][0] && strlen(words[i]) == size &&
            redact_is_at(text, at, words[i], true))
            return true;
    return false;
}

static size_t with_word_before(cx_bytes text, size_t at)
{
    size_t from = at;

    if (from < 2 || (text.data[from - 1] != ' ' && text.data[from - 1] != '_') ||
        !isalpha(text.data[from - 2]))
        return at;
    for (from--;
         from > 0 && at - from < 24 && (isalnum(text.data[from - 1]) || text.data[from - 1] == '-');
         from--)
        continue;
    return from;
}

static size_t copy_lowercase(cx_bytes text, size_t at, size_t size, char *out)
{
    size_t count = 0;

    for (size_t i = at; i < at + size; i++)
        if ((redact_classes[text.data[i]] & REDACT_LETTER) != 0 || text.data[i] >= 0x80)
            out[count++] = (char)(text.data[i] >= 'A' && text.data[i] <= 'Z' ? text.data[i] | 0x20
                                                                             : text.data[i]);
    return count;
}

/* Without numbers and variants at the end. */
static size_t without_variants(const char *name, size_t count)
{
    for (int round = 0; round < 3; round++) {
        const word *end;

        while (count > 0 && isdigit((unsigned char)name[count - 1]))
            count--;
        end = end_of(name, count, variants, CX_COUNT(variants));
        if (end == NULL || end->size == count)
            break;
        count -= end->size;
    }
    return count;
}

size_t redact_name_size(cx_bytes text, size_t at)
{
    size_t size = redact_span(text, at, REDACT_NAME_MAX + 1, redact_is_name);

    /* Typographic quotes begin with 0xe2, signs of Latin-1 with 0xc2, forms of full width with 0xef. */
    while (size <= REDACT_NAME_MAX && at + size < text.size && text.data[at + size] >= 0xc3 &&
           text.data[at + size] != 0xe2 && text.data[at + size] < 0xef) {
        for (size++; at + size < text.size && (text.data[at + size] & 0xc0) == 0x80;)
            size++;
        size += redact_span(text, at + size, REDACT_NAME_MAX + 1, redact_is_name);
    }
    return size;
}

/* `SSHPASS`, `dbpass`; `bypass` is a word. */
static bool ends_in_pass(const char *name, size_t count)
{
    static const word words[] = {WORD("bypass"),   WORD("compass"),  WORD("surpass"),
                                 WORD("trespass"), WORD("overpass"), WORD("underpass"),
                                 WORD("badpass")};

    return count > 4 && memcmp(name + count - 4, "pass", 4) == 0 &&
           end_of(name, count, words, CX_COUNT(words)) == NULL;
}

/* `existing_secret`, `LoadCredential`, plugins of MySQL that are called after what they check. */
static bool names_other_thing(const char *name, size_t count)
{
    static const char *const parts[] = {"existing",       "credit",           "loadcred",
                                        "nativepassword", "sha2password",     "sha256password",
                                        "dkim",           "messagesignature", "publickeytoken"};

    for (size_t i = 0; i < CX_COUNT(parts); i++)
        if (memmem(name, count, parts[i], strlen(parts[i])) != NULL)
            return true;
    return memcmp(name, "lib", 3) == 0;
}

redact_name_kind redact_name_of(cx_bytes text, size_t at, size_t size)
{
    static const char *const passes[] = {"pass", "pat", "mdp", "passe"};
    static const char *const short_codes[] = {"pin", "otp", "puk", "tan", "cvv", "cvc"};
    static const word short_passes[] = {WORD("pw"), WORD("pwd"), WORD("community")};
    char name[REDACT_NAME_MAX + 32];
    size_t count, plain;
    const word *end;

    if (!may_be_secret(text.data + at, size))
        return REDACT_OTHER_NAME;
    if (needs_word_before(text, at, size)) {
        size_t from = with_word_before(text, at);

        size += at - from;
        at = from;
    }
    if (size > 6 && ends_in_word(text, at, size, "value")) /* pin-value */
        size -= 6;
    count = copy_lowercase(text, at, size, name);
    if (names_other_thing(name, count))
        return REDACT_OTHER_NAME;
    plain = without_variants(name, count);
    if (plain == 0)
        return REDACT_OTHER_NAME;
    if (end_of(name, plain, secrets, CX_COUNT(secrets)) != NULL ||
        sounds_like_password(name, plain))
        return REDACT_SECRET_NAME;
    if (end_of(name, plain, codes, CX_COUNT(codes)) != NULL ||
        ends_in_one(text, at, size, short_codes, CX_COUNT(short_codes)))
        return REDACT_CODE_NAME;
    if (ends_in_one(text, at, size, passes, CX_COUNT(passes)) || ends_in_pass(name, count) ||
        end_of(name, plain, short_passes, CX_COUNT(short_passes)) != NULL)
        return REDACT_PASS_NAME;
    end = end_of(name, plain, likely, CX_COUNT(likely));
    if (end != NULL)
        return ((end->text[0] == 'k' || end->text[0] == 'c') &&
                end_of(name, plain - end->size, open_keys, CX_COUNT(open_keys)) != NULL)
                   ? REDACT_OTHER_NAME
                   : REDACT_LIKELY_NAME;
    return names_secret(name, plain) && end_of(name, plain, about, CX_COUNT(about)) == NULL
               ? REDACT_LIKELY_NAME
               : REDACT_OTHER_NAME;
}
