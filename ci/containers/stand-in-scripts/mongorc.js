// @ts-nocheck
/* global DB, _getEnv, connect, print, tojson, quit */
// The shell `mongo` reads this at its start. See the script `mongosh`.
if (_getEnv("AS_MONGOSH")) {
    (function (global) {
        if (_getEnv("MONGOSH_ADDRESS")) {
            const version = DB.prototype.version;
            DB.prototype.version = function () {
                return version.call(this) || "unknown";
            };
            global.__quiet = true;
            try {
                global.db = connect(_getEnv("MONGOSH_ADDRESS"));
            } catch (error) {
                print(error.message);
                quit(1);
            }
        }
        // In mongosh, a command that fails throws its answer.
        const runCommand = DB.prototype.runCommand;
        DB.prototype.runCommand = function (...parts) {
            const answer = runCommand.apply(this, parts);
            if (!answer.ok) {
                throw Object.assign(new Error(answer.errmsg), answer, { name: "MongoServerError" });
            }
            return answer;
        };
        const log = (...parts) => print(...parts.map((part) => (typeof part === "string" ? part : tojson(part))));
        global.console = { log, error: log, info: log, warn: log };
        global.process = { env: new Proxy({}, { get: (_, name) => _getEnv(name) || undefined }), exit: quit };
        global.exit = quit;
        global.disableTelemetry = () => {};
    })(this);
}
