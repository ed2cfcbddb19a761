/* A module with a data type of its own, for tests. It declares the few functions of the module API that it needs.
 *
 *   NAME.ADD key    adds the setting NAME.step to the key's number; a new key starts with the module's first argument
 *   NAME.GET key    the number
 *
 * With INDEXES it also keeps a number outside the keys, as search modules keep their indexes: NAME.INDEXES n sets it,
 * snapshots have it, and INFO reports it as NAME_number_of_indexes. Stored backups of releases have this form; for
 * indexes with names, see search.c.
 *
 * With SERIES it has two commands of RedisTimeSeries: TS.INFO, which shows a compaction rule for a number above 1, and
 * NAME.REFRESHCLUSTER, which only logs the same line as the real one. INFO commandstats counts its calls.
 */
#include <stddef.h>
#include <stdint.h>

typedef int Command(void *context, void **words, int count);
typedef long long Getter(const char *name, void *own);
typedef int Setter(const char *name, long long value, void *own, void **error);

#define API(X) \
    X(void, SetModuleAttribs, void *, const char *, int, int) \
    X(int, CreateCommand, void *, const char *, Command *, const char *, int, int, int) \
    X(void *, CreateDataType, void *, const char *, int, void *) \
    X(int, RegisterNumericConfig, void *, const char *, long long, unsigned, long long, long long, Getter *, Setter *, \
      void *, void *) \
    X(int, LoadConfigs, void *) \
    X(void *, Alloc, size_t) \
    X(void, Free, void *) \
    X(void *, OpenKey, void *, void *, int) \
    X(void, CloseKey, void *) \
    X(void *, ModuleTypeGetType, void *) \
    X(void *, ModuleTypeGetValue, void *) \
    X(int, ModuleTypeSetValue, void *, void *, void *) \
    X(int, StringToLongLong, void *, long long *) \
    X(int, ReplyWithLongLong, void *, long long) \
    X(int, ReplyWithNull, void *) \
    X(int, ReplyWithArray, void *, long) \
    X(int, ReplyWithSimpleString, void *, const char *) \
    X(void, Log, void *, const char *, const char *, ...) \
    X(int, WrongArity, void *) \
    X(int, ReplicateVerbatim, void *) \
    X(void, SaveSigned, void *, int64_t) \
    X(int64_t, LoadSigned, void *) \
    X(int, RegisterInfoFunc, void *, void (*)(void *, int)) \
    X(int, InfoAddSection, void *, const char *) \
    X(int, InfoAddFieldLongLong, void *, const char *, long long)
#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
#define LOOK_UP(result, name, ...) if (find("RedisModule_" #name, &name)) return 1;
API(DECLARE)

enum { READ = 1, WRITE = 2, BEFORE_KEYS = 1 };
static void *type;
static long long first, step, indexes;

static long long *number(long long value) {
    long long *made = Alloc(sizeof *made);
    *made = value;
    return made;
}

static void *load(void *file, int encoding) { return number(LoadSigned(file)); }
static void save(void *file, void *value) { SaveSigned(file, *(long long *)value); }
static void release(void *value) { Free(value); }
static long long get_step(const char *name, void *own) { return step; }

static int set_step(const char *name, long long value, void *own, void **error) {
    step = value;
    return 0;
}

static int add(void *context, void **words, int count) {
    if (count != 2) return WrongArity(context);
    void *key = OpenKey(context, words[1], READ | WRITE);
    if (ModuleTypeGetType(key) != type) ModuleTypeSetValue(key, type, number(first));
    long long *value = ModuleTypeGetValue(key);
    ReplyWithLongLong(context, *value += step);
    CloseKey(key);
    return ReplicateVerbatim(context);
}

static int get(void *context, void **words, int count) {
    if (count != 2) return WrongArity(context);
    void *key = OpenKey(context, words[1], READ);
    if (ModuleTypeGetType(key) != type) ReplyWithNull(context);
    else ReplyWithLongLong(context, *(long long *)ModuleTypeGetValue(key));
    CloseKey(key);
    return 0;
}

static int load_indexes(void *file, int encoding, int when) {
    indexes = LoadSigned(file);
    return 0;
}

static void save_indexes(void *file, int when) { SaveSigned(file, indexes); }

static int set_indexes(void *context, void **words, int count) {
    if (count != 2 || StringToLongLong(words[1], &indexes)) return WrongArity(context);
    ReplyWithLongLong(context, indexes);
    return ReplicateVerbatim(context);
}

static void report(void *info, int crashed) {
    InfoAddSection(info, "indexes");
    InfoAddFieldLongLong(info, "number_of_indexes", indexes);
}

static int describe(void *context, void **words, int count) {
    if (count != 2) return WrongArity(context);
    void *key = OpenKey(context, words[1], READ);
    int rules = ModuleTypeGetType(key) == type && *(long long *)ModuleTypeGetValue(key) > 1;
    CloseKey(key);
    ReplyWithArray(context, 4);
    ReplyWithSimpleString(context, "sourceKey");
    ReplyWithNull(context);
    ReplyWithSimpleString(context, "rules");
    ReplyWithArray(context, rules);
    return rules ? ReplyWithSimpleString(context, "a rule") : 0;
}

static int refresh(void *context, void **words, int count) {
    Log(context, "notice", "Got cluster refresh command");
    return ReplyWithSimpleString(context, "OK");
}

int RedisModule_OnLoad(void *context, void **arguments, int count) {
    int (*find)(const char *, void *) = *(void **)context;
    struct {
        uint64_t version;
        void *load, *save, *rewrite, *memory, *digest, *release, *load_other, *save_other;
        int save_other_when;
    } methods = {.version = 2, .load = load, .save = save, .release = release};

    API(LOOK_UP)
    SetModuleAttribs(context, NAME, VERSION, 1);
    if (count && StringToLongLong(arguments[0], &first)) return 1;
    if (INDEXES) {
        methods.load_other = load_indexes;
        methods.save_other = save_indexes;
        methods.save_other_when = BEFORE_KEYS;
        if (RegisterInfoFunc(context, report)) return 1;
        if (CreateCommand(context, NAME ".indexes", set_indexes, "write", 0, 0, 0)) return 1;
    }
    if (SERIES && (CreateCommand(context, "ts.info", describe, "readonly", 1, 1, 1) ||
                   CreateCommand(context, NAME ".REFRESHCLUSTER", refresh, "readonly deny-script", 0, 0, 0)))
        return 1;
    return !(type = CreateDataType(context, TYPE, 0, &methods)) ||
           CreateCommand(context, NAME ".add", add, "write", 1, 1, 1) ||
           CreateCommand(context, NAME ".get", get, "readonly", 1, 1, 1) ||
           RegisterNumericConfig(context, "step", 1, 0, 1, 1000, get_step, set_step, NULL, NULL) || LoadConfigs(context);
}
