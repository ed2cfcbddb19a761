/* Stands in for RediSearch 2 and 8. It keeps only the names of indexes, and indexes no key.
 *
 * As the real module does:
 *   - FT.CREATE name ..., FT.DROPINDEX name, FT._DROPINDEXIFX name and FT._LIST; INFO has search_number_of_indexes
 *   - snapshots have the indexes, replicas get them, and a flush drops them
 *   - from VERSION 80400 on, an atomic slot migration sends them to the target, which does not write them to its
 *     append-only file. The source then defers the deletion of the moved keys for five seconds (the real one: two to five)
 *
 * Unlike RediSearch 8, it passes no command on to other shards. SEARCH.FORGET name is its own: it drops an index on one
 * server, also on a replica, and tells no other.
 */
#include <stddef.h>
#include <stdint.h>

typedef struct { uint64_t id, version; } Event;
typedef int Command(void *context, void **words, int count);
typedef void Listener(void *context, Event event, uint64_t kind, void *data);

#define API(X) \
    X(void, SetModuleAttribs, void *, const char *, int, int) \
    X(int, CreateCommand, void *, const char *, Command *, const char *, int, int, int) \
    X(void *, CreateDataType, void *, const char *, int, void *) \
    X(void *, CreateStringFromString, void *, void *) \
    X(void, FreeString, void *, void *) \
    X(int, StringCompare, void *, void *) \
    X(const char *, StringPtrLen, void *, size_t *) \
    X(int, ReplyWithArray, void *, long) \
    X(int, ReplyWithSimpleString, void *, const char *) \
    X(int, ReplyWithError, void *, const char *) \
    X(int, WrongArity, void *) \
    X(int, ReplicateVerbatim, void *) \
    X(void, SaveSigned, void *, int64_t) \
    X(int64_t, LoadSigned, void *) \
    X(void, SaveString, void *, void *) \
    X(void *, LoadString, void *) \
    X(int, RegisterInfoFunc, void *, void (*)(void *, int)) \
    X(int, InfoAddSection, void *, const char *) \
    X(int, InfoAddFieldLongLong, void *, const char *, long long) \
    X(int, SubscribeToServerEvent, void *, Event, Listener *) \
    X(uint64_t, CreateTimer, void *, long long, void (*)(void *, void *), void *)
#define MIGRATION_API(X) \
    X(int, ClusterPropagateForSlotMigration, void *, const char *, const char *, ...) \
    X(int, ClusterDisableTrim, void *) \
    X(int, ClusterEnableTrim, void *)
#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
#define LOOK_UP(result, name, ...) if (find("RedisModule_" #name, &name)) return 1;
API(DECLARE)
MIGRATION_API(DECLARE)

enum { BEFORE_KEYS = 1, FLUSH = 2, FLUSH_START = 0, MIGRATION = 18, MIGRATE_COMPLETED = 5, PROPAGATE = 6 };
enum { MOST = 16, TRIM_DELAY_MS = 5000 };
static void *names[MOST];
static int total;

static int place_of(void *name) {
    for (int place = 0; place < total; place++)
        if (!StringCompare(names[place], name)) return place;
    return -1;
}

static void remove_at(int place) {
    FreeString(NULL, names[place]);
    names[place] = names[--total];
}

static void remove_all(void) {
    while (total) remove_at(0);
}

static int restore(void *context, void **words, int count) {
    if (count < 2) return WrongArity(context);
    if (place_of(words[1]) < 0) {
        if (total == MOST) return ReplyWithError(context, "ERR too many indexes");
        names[total++] = CreateStringFromString(NULL, words[1]);
    }
    return ReplyWithSimpleString(context, "OK");
}

static int create(void *context, void **words, int count) {
    if (count > 1 && place_of(words[1]) >= 0) return ReplyWithError(context, "Index already exists");
    if (count > 1 && total < MOST) ReplicateVerbatim(context);
    return restore(context, words, count);
}

static int forget(void *context, void **words, int count) {
    if (count != 2) return WrongArity(context);
    if (place_of(words[1]) < 0) return ReplyWithError(context, "Unknown Index name");
    remove_at(place_of(words[1]));
    return ReplyWithSimpleString(context, "OK");
}

static int drop(void *context, void **words, int count) {
    if (count == 2 && place_of(words[1]) >= 0) ReplicateVerbatim(context);
    return forget(context, words, count);
}

static int list(void *context, void **words, int count) {
    ReplyWithArray(context, total);
    for (int place = 0; place < total; place++) ReplyWithSimpleString(context, StringPtrLen(names[place], NULL));
    return 0;
}

static void report(void *info, int crashed) {
    InfoAddSection(info, "indexes");
    InfoAddFieldLongLong(info, "number_of_indexes", total);
}

static void save(void *file, int when) {
    SaveSigned(file, total);
    for (int place = 0; place < total; place++) SaveString(file, names[place]);
}

static int load(void *file, int encoding, int when) {
    remove_all();
    for (int64_t left = LoadSigned(file); left > 0; left--) names[total++] = LoadString(file);
    return 0;
}

static void on_flush(void *context, Event event, uint64_t kind, void *data) {
    if (kind == FLUSH_START) remove_all();
}

static void allow_trim(void *context, void *data) { ClusterEnableTrim(context); }

static void on_migration(void *context, Event event, uint64_t kind, void *data) {
    if (kind == PROPAGATE)
        for (int place = 0; place < total; place++)
            ClusterPropagateForSlotMigration(context, "_FT._RESTOREIFNX", "s", names[place]);
    if (kind == MIGRATE_COMPLETED && total) {
        ClusterDisableTrim(context);
        CreateTimer(context, TRIM_DELAY_MS, allow_trim, NULL);
    }
}

int RedisModule_OnLoad(void *context, void **arguments, int count) {
    int (*find)(const char *, void *) = *(void **)context;
    struct {
        uint64_t version;
        void *load, *save, *rewrite, *memory, *digest, *release, *load_other, *save_other;
        int save_other_when;
    } methods = {.version = 2, .load_other = load, .save_other = save, .save_other_when = BEFORE_KEYS};

    API(LOOK_UP)
    SetModuleAttribs(context, "search", VERSION, 1);
    if (VERSION >= 80400) {
        MIGRATION_API(LOOK_UP)
        if (SubscribeToServerEvent(context, (Event){MIGRATION, 1}, on_migration)) return 1;
    }
    return !CreateDataType(context, "ft_index0", 0, &methods) || RegisterInfoFunc(context, report) ||
           SubscribeToServerEvent(context, (Event){FLUSH, 1}, on_flush) ||
           CreateCommand(context, "FT.CREATE", create, "write", 0, 0, 0) ||
           CreateCommand(context, "_FT._RESTOREIFNX", restore, "write", 0, 0, 0) ||
           CreateCommand(context, "FT.DROPINDEX", drop, "write", 0, 0, 0) ||
           CreateCommand(context, "FT._DROPINDEXIFX", drop, "write", 0, 0, 0) ||
           CreateCommand(context, "FT._LIST", list, "readonly", 0, 0, 0) ||
           CreateCommand(context, "search.forget", forget, "readonly", 0, 0, 0);
}
