import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.lang.reflect.*;
import java.net.Socket;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Supplier;
import java.util.stream.*;

/**
 * One connection of a Stormglass client. Extend it with a public method for each operation, and pass
 * the constructor to {@link #serve}.
 *
 * <p>{@code stormglass new} wrote this file. It needs Java 17 and no libraries. The methods and their
 * outcomes are described in targets/helpers/README.md of Stormglass.
 */
public abstract class Stormglass {
    // These fields are set between the constructor and `connect`.
    protected Map<String, Object> greeting;
    protected String home, address, host;
    protected int port;
    protected List<Map<String, String>> nodes;
    protected Map<String, String> options;
    /** Milliseconds for the driver's timeouts, a little less than the operation timeout. */
    protected int timeout;
    /** Set this to the name of the node in use, if that is not the home node. */
    protected String node;

    /** Opens the connection, before the first operation. */
    public abstract void connect() throws Exception;

    /** Closes the connection. The instance is not used again. */
    public abstract void close() throws Exception;

    /**
     * Returns whether the error proves that the operation had no effect and never will. "Connection
     * refused" is no proof if the driver retries, because an earlier attempt may have succeeded.
     */
    public boolean isDefinite(Exception error) {
        return false;
    }

    /**
     * Returns whether the library reconnects by itself. If so, a run keeps this instance after errors and
     * timeouts, and may call a method while a call that has timed out still runs in another thread.
     */
    public Boolean reconnects() {
        return null;
    }

    /** Returns further keys to remove from a Redis that --endpoint names. */
    public List<String> extraKeys() {
        return List.of();
    }

    /** Reports that a lock was lost, or that all were if the name is null. Any thread may call this. */
    protected static void lost(String lock) {
        send(encode(lock == null ? Map.of("event", "lost") : Map.of("event", "lost", "lock", lock)));
    }

    /**
     * Reports that the system has broken one of your rules, which makes the run invalid. It returns, and
     * the operation goes on. Any thread may call this. A worker calls {@link Job#violation} instead.
     */
    public static void violation(String message) {
        Notices.violation(message, new Throwable().getStackTrace()[1]);
    }

    /** Makes the errors of the action {@code fail}. Use it for what precedes the change or its COMMIT. */
    protected final <T> T noEffect(Callable<T> action) {
        try {
            return action.call();
        } catch (Fail | NoEffect error) {
            throw error;
        } catch (Exception | AssertionError error) {
            throw new NoEffect(error);
        }
    }

    /** The operation had no effect and never will. The connection stays in use. */
    @SuppressWarnings("serial")
    public static class Fail extends RuntimeException {
        public Fail(String reason) {
            super(reason, null, false, false);
        }
    }

    /** Like {@link Fail}, but the operation has lost against another client, which is no outage. */
    @SuppressWarnings("serial")
    public static class Contention extends Fail {
        public Contention(String reason) {
            super(reason);
        }
    }

    /** One step of a transaction. Set the value of a step whose {@code f} is "r". */
    public static final class Step {
        public final String f, key;
        public Object value;
        private final Object requestedKey;

        private Step(List<?> parts) {
            f = (String) parts.get(0);
            requestedKey = parts.get(1);
            key = requestedKey.toString();
            value = parts.get(2);
        }
    }

    /** One attempt at a job. Using only this class leaves the program's standard output alone. */
    public static final class Job {
        /** The work of a job function. */
        public interface Work<E extends Exception> {
            void run(Job attempt) throws E;
        }

        private static volatile String address = System.getenv("STORMGLASS_JOBS");
        private String end = "done";

        private Job() {}

        /** Says that this job already had its effect, so that this attempt has none. */
        public void skip() {
            end = "skipped";
        }

        /** Like {@link Stormglass#violation}. Outside of a Stormglass run, it only writes to standard error. */
        public static void violation(String message) {
            Notices.violation(message, new Throwable().getStackTrace()[1]);
        }

        /** Reports one attempt at a job. Outside of a Stormglass run, it only runs the work. */
        public static <E extends Exception> void run(long id, Work<E> work) throws E {
            var attempt = new Job();
            if (address == null || address.isEmpty()) {
                work.run(attempt);
                return;
            }
            Socket socket = open("start " + id);
            String end = "failed";
            try {
                work.run(attempt);
                end = attempt.end;
            } catch (AssertionError error) {
                try {
                    var place = Notices.placeOf(error, work.getClass());
                    if (place != null) report(socket, Notices.line("assertion", error.getMessage(), place, ""));
                } catch (IOException unsent) {
                    error.addSuppressed(unsent);
                }
                throw error;
            } finally {
                try (socket) {
                    report(socket, end);
                } catch (IOException error) {
                    // The work is over, so a report that fails must not change its outcome.
                }
            }
        }

        private static Socket open(String firstLine) {
            int colon = address.lastIndexOf(':');
            try {
                // Stormglass delays its answers on purpose, so there is no timeout.
                var socket = new Socket(address.substring(0, colon), Integer.parseInt(address.substring(colon + 1)));
                try {
                    report(socket, firstLine);
                } catch (IOException error) {
                    socket.close();
                    throw error;
                }
                return socket;
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }

        private static void report(Socket socket, String line) throws IOException {
            socket.getOutputStream().write((line + "\n").getBytes(UTF_8));
            String answer = new String(socket.getInputStream().readNBytes("ok\n".length()), UTF_8);
            if (!answer.equals("ok\n")) throw new IOException("Stormglass did not confirm `" + line + "`");
        }
    }

    /** Answers the requests on standard input, and exits at its end. */
    public static void serve(Supplier<? extends Stormglass> factory) throws IOException {
        var workers = new HashMap<Object, Worker>();
        Notices.isServing = true;
        var previous = Thread.getDefaultUncaughtExceptionHandler();
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            reportAssertion(error, factory.getClass(), "");
            if (previous == null) error.printStackTrace();
            else previous.uncaughtException(thread, error);
        });
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            Map<String, Object> request = cast(new Parser(line).value());
            Object id = request.get("id"), value = request.get("value"), number = request.getOrDefault("client", 0L);
            String f = (String) request.get("f");
            if (f.equals("hello")) {
                Supplier<Stormglass> configured = () -> configure(factory.get(), cast(value));
                Stormglass sample = configured.get();
                var worker = new Worker(configured, sample);
                workers.put(number, worker);
                var offer = new HashMap<String, Object>(
                    Map.of("operations", worker.operations(), "concurrency", 1000, "keys", sample.extraKeys()));
                if (sample.reconnects() != null) offer.put("reconnects", sample.reconnects());
                send(encode(Map.of("id", id, "type", "ok", "value", offer)));
            } else if (f.equals("goodbye")) {
                Runnable confirm = () -> send(encode(Map.of("id", id, "type", "ok")));
                Optional.ofNullable(workers.remove(number)).ifPresentOrElse(worker -> worker.sayGoodbye(confirm), confirm);
            } else {
                workers.put(number, workers.get(number).submit(id, f, value, request.get("process")));
            }
        }
        // A driver's threads must not keep the process alive.
        Runtime.getRuntime().halt(0);
    }

    /** Each call that has timed out and still runs holds a thread. */
    private static final int MAX_ABANDONED = 100;
    private static final Set<String> READS = Set.of("read", "final-read", "watch", "leader", "pending", "effects");
    /** Methods that must return whether they took effect, with the errors that Stormglass knows as normal. */
    private static final Map<String, String> CONDITIONAL = Map.of(
        "cas", "the register does not hold the expected value",
        "transfer", "insufficient funds",
        "insertIfAbsent", "conflict with an existing row",
        "acquire", "held",
        "renew", "the lock was lost");
    private static final Set<String> UNCONDITIONAL =
        Set.of("write", "add", "increment", "enqueue", "submit", "release", "fencedWrite", "open");
    private static final Map<String, List<String>> FIELDS = Map.of(
        "transfer", List.of("from", "to", "amount"), "watch", List.of("from"),
        "send", List.of("key", "message"), "poll", List.of("key", "from"));
    private static final Set<String> IGNORED_FIELDS = Set.of("overdraft", "pass");
    /** Workloads use one name for different operations, so each has a method of its own. */
    private static final Map<String, String> ALIASES = Map.of(
        "readAll", "read", "balances", "read", "rows", "read", "addRow", "add",
        "publish", "write", "fencedWrite", "write", "insertIfAbsent", "insert");
    private static final List<Class<?>> BUGS = List.of(
        NullPointerException.class, ClassCastException.class, IndexOutOfBoundsException.class, ArithmeticException.class,
        IllegalArgumentException.class, UnsupportedOperationException.class, NoSuchElementException.class);
    private static final Set<String> LOGGED = ConcurrentHashMap.newKeySet();
    private static final ScheduledThreadPoolExecutor TIMER = new ScheduledThreadPoolExecutor(1);
    private static final PrintStream ANSWERS = System.out;

    static {
        System.setOut(System.err);
        TIMER.setRemoveOnCancelPolicy(true);
        // Without -ea, Java would skip your `assert`. This runs before any subclass is initialized.
        String own = Stormglass.class.getPackageName();
        Stormglass.class.getClassLoader().setPackageAssertionStatus(own.isEmpty() ? null : own, true);
    }

    /** The lines that report broken rules. Workers use this class without initializing the outer one. */
    private static final class Notices {
        /** Stormglass keeps less than this of a message, after it has masked the secrets. */
        static final int MAX_MESSAGE = 10_000;
        /** Libraries that assert for their caller. */
        static final String ASSERTING = "(org\\.(junit|assertj|hamcrest|testng)|com\\.google\\.common\\.truth)\\..*";
        static volatile boolean isServing;

        static void violation(String message, StackTraceElement place) {
            String line = line("violation", message, place, "");
            if (isServing) {
                send(line);
                return;
            }
            System.err.println("violation at " + place.getFileName() + ":" + place.getLineNumber() + ": " + message);
            try {
                if (Job.address != null && !Job.address.isEmpty()) Job.open(line).close();
            } catch (IOException | UncheckedIOException unsent) {
                unsent.printStackTrace();
            }
        }

        /** Returns where an assertion has failed, or null unless that is in or below the package of {@code own}. */
        static StackTraceElement placeOf(Throwable error, Class<?> own) {
            if (!(error instanceof AssertionError)) return null;
            String prefix = own.getPackageName() + ".";
            return Stream.of(error.getStackTrace()).filter(frame -> !frame.getClassName().matches(ASSERTING)).findFirst()
                .filter(frame -> prefix.equals(".") ? !frame.getClassName().contains(".") : frame.getClassName().startsWith(prefix))
                .orElse(null);
        }

        static String line(String event, String message, StackTraceElement place, String moreFields) {
            String text = message == null ? "" : message.substring(0, Math.min(message.length(), MAX_MESSAGE));
            // Stormglass cannot parse a lone surrogate.
            return "{\"event\":" + quote(event) + ",\"message\":" + quote(new String(text.getBytes(UTF_8), UTF_8))
                + ",\"file\":" + quote(Objects.toString(place.getFileName(), "")) + ",\"line\":" + place.getLineNumber()
                + moreFields + "}";
        }

        static String quote(String text) {
            var quoted = new StringBuilder("\"");
            for (char c : text.toCharArray()) {
                if (c < ' ' || c > '~' || c == '"' || c == '\\') quoted.append("\\u").append(HexFormat.of().toHexDigits(c));
                else quoted.append(c);
            }
            return quoted.append('"').toString();
        }
    }

    /** Returns the error for the history, or null unless this is an assertion of your own. */
    private static String reportAssertion(Throwable error, Class<?> own, String moreFields) {
        var place = Notices.placeOf(error, own);
        if (place == null) return null;
        send(Notices.line("assertion", error.getMessage(), place, moreFields));
        return "assertion failed at " + place.getFileName() + ":" + place.getLineNumber();
    }

    @SuppressWarnings("serial")
    private static final class NoEffect extends RuntimeException {
        NoEffect(Throwable cause) {
            super(cause);
        }
    }

    @SuppressWarnings("serial")
    private static final class Mistake extends RuntimeException {
        Mistake(String problem) {
            super(problem);
        }
    }

    private record Call(String name, List<?> arguments) {}

    private record Answer(String line, boolean keepConnection) {}

    private static Stormglass configure(Stormglass client, Map<String, Object> greeting) {
        client.greeting = greeting;
        client.home = cast(greeting.get("home"));
        client.address = cast(greeting.get("address"));
        client.host = client.address.replaceAll("^\\[|]?:\\d+$", "");
        client.port = client.address.matches(".*:\\d+") ? Integer.parseInt(client.address.replaceAll(".*:", "")) : 0;
        client.nodes = cast(greeting.get("nodes"));
        client.options = cast(greeting.get("options"));
        if (greeting.get("jobs") instanceof String jobs) Job.address = jobs;
        client.timeout = (int) Math.ceil((Long) greeting.get("op_timeout_ms") * 0.8);
        return client;
    }

    /** Runs the operations of one client in a thread, until one of them exceeds its deadline. */
    private static final class Worker {
        final Supplier<Stormglass> factory;
        final Stormglass sample;
        final List<Method> methods = new ArrayList<>();
        final Set<String> reads = new HashSet<>(READS);
        final ExecutorService thread = Executors.newSingleThreadExecutor();
        final List<ExecutorService> abandoned = new ArrayList<>();
        final boolean reconnects, isProbe;
        Stormglass client;
        // The monitor guards these, so that an operation never starts after its `fail`.
        Object pending, process;
        String operation;
        boolean mayHaveEffect, expired, usesLocks;
        /** Whether the client has connected, and outlives errors and this worker. */
        boolean isKept;

        Worker(Supplier<Stormglass> factory, Stormglass sample) {
            this.factory = factory;
            this.sample = sample;
            reconnects = Boolean.TRUE.equals(sample.reconnects());
            isProbe = Boolean.TRUE.equals(sample.greeting.get("keep")) && !reconnects;
            reads.addAll(cast(sample.greeting.getOrDefault("read_only", List.of())));
            var inherited = Stream.of(Stormglass.class.getMethods()).map(Method::getName).toList();
            for (Method method : sample.getClass().getMethods()) {
                if (!inherited.contains(method.getName()) && !Modifier.isStatic(method.getModifiers())) {
                    method.setAccessible(true);
                    methods.add(method);
                }
            }
        }

        List<String> operations() {
            return methods.stream().map(Method::getName).flatMap(name -> {
                String dashed = name.replaceAll("([a-z0-9])([A-Z])", "$1-$2").toLowerCase(Locale.ROOT);
                return Stream.of(ALIASES.getOrDefault(name, name), dashed, dashed.replace('-', '_'));
            }).distinct().sorted().toList();
        }

        /** Returns the worker for the next operation, after this one has expired. */
        Worker successor() {
            var next = new Worker(factory, sample);
            if (keepsClient()) {
                next.abandoned.addAll(abandoned);
                next.abandoned.add(thread);
            }
            next.isKept = isKept;
            if (isKept) next.client = client;
            return next;
        }

        boolean keepsClient() {
            // Only a new connection is certain to hold no lock.
            return (reconnects || isProbe) && !usesLocks;
        }

        /** Returns the worker that took the request. */
        synchronized Worker submit(Object id, String f, Object value, Object currentProcess) {
            if (expired) {
                stop(() -> {});
                return successor().submit(id, f, value, currentProcess);
            }
            abandoned.removeIf(ExecutorService::isTerminated);
            if (abandoned.size() >= MAX_ABANDONED) {
                String reason = "not started, because " + MAX_ABANDONED + " earlier calls have not returned";
                send(encode(Map.of("id", id, "type", "fail", "error", reason)));
                return this;
            }
            process = currentProcess == null ? sample.greeting.get("process") : currentProcess;
            pending = id;
            operation = f;
            mayHaveEffect = false;
            usesLocks |= f.equals("acquire");
            Future<?> timer = TIMER.schedule(() -> expire(id), sample.timeout * 9L / 8, TimeUnit.MILLISECONDS);
            thread.execute(() -> {
                Answer answer = perform(id, f, value);
                timer.cancel(false);
                if (inTime(() -> pending = null)) send(answer.line);
                else reportCall(Map.of("event", "returned", "id", id));
                if (!answer.keepConnection) disconnect();
            });
            return this;
        }

        synchronized void expire(Object id) {
            // Stormglass pauses lock holders, and only it knows for how long.
            if (!id.equals(pending) || usesLocks) return;
            expired = true;
            reportCall(Map.of("event", "running", "id", id, "f", operation));
            send(encode(Map.of("id", id, "type", mayHaveEffect ? "info" : "fail", "error", "timeout")));
        }

        /** Says what becomes of a call that has timed out in a kept object. */
        void reportCall(Map<String, Object> notice) {
            if (reconnects && isKept && Boolean.TRUE.equals(sample.greeting.get("open_calls"))) send(encode(notice));
        }

        /** Runs the action unless the deadline has passed, and returns whether it did. */
        synchronized boolean inTime(Runnable action) {
            if (!expired) action.run();
            return !expired;
        }

        void stop(Runnable afterwards) {
            thread.execute(this::disconnect);
            thread.execute(afterwards);
            thread.shutdown();
        }

        /** Waits for every call, and closes the client even if it was kept. */
        void sayGoodbye(Runnable afterwards) {
            thread.execute(() -> {
                try {
                    for (var earlier : abandoned) earlier.awaitTermination(Long.MAX_VALUE, TimeUnit.DAYS);
                } catch (InterruptedException interrupted) {
                    Thread.currentThread().interrupt();
                }
                isKept = false;
            });
            stop(afterwards);
        }

        void disconnect() {
            if (isKept) return;
            try {
                if (client != null) client.close();
            } catch (Exception | AssertionError error) {
                // A broken or half-open connection may fail to close.
                report(error);
            } finally {
                client = null;
            }
        }

        synchronized String report(Throwable error) {
            // The client was not written to be used after an error, so its assertions prove nothing.
            if (isProbe) return Notices.placeOf(error, sample.getClass()) == null ? null : "assertion failed";
            String fields = ",\"process\":" + process + ",\"late\":" + expired;
            return reportAssertion(error, sample.getClass(), fields);
        }

        Answer perform(Object id, String f, Object value) {
            boolean connected = false;
            try {
                Call call = callOf(f, value);
                Method method = find(call);
                Object[] arguments = convertAll(call.arguments, method);
                if (client == null) (client = factory.get()).connect();
                connected = true;
                boolean onlyReads = reads.contains(f) || f.equals("txn") && onlyReads(value);
                boolean hasBegun = inTime(() -> {
                    mayHaveEffect = !onlyReads;
                    isKept = keepsClient();
                });
                if (!hasBegun) return new Answer("", false);
                Object result = method.invoke(client, arguments);
                if (result instanceof Future<?> future) result = future.get(sample.timeout, TimeUnit.MILLISECONDS);
                boolean hasResult = method.getReturnType() != void.class && (result != null || value == null || onlyReads);
                return answer(id, "ok", answerOf(call.name, value, result, hasResult), true);
            } catch (Throwable error) {
                return classify(id, f, error, connected);
            }
        }

        Method find(Call call) {
            String name = call.name.replace("-", "").replace("_", "");
            for (Method method : methods) {
                int spare = call.arguments.size() - method.getParameterCount();
                if (method.getName().equalsIgnoreCase(name) && (method.isVarArgs() ? spare >= -1 : spare == 0)) return method;
            }
            throw new Mistake("the client has no public method `" + call.name + "` for the arguments " + call.arguments);
        }

        Answer classify(Object id, String f, Throwable error, boolean connected) {
            boolean definite = !mayHaveEffect;
            while (error.getCause() != null && (error instanceof InvocationTargetException || error instanceof NoEffect
                    || error instanceof ExecutionException || error instanceof CompletionException)) {
                definite |= error instanceof NoEffect;
                error = error.getCause();
            }
            if (error instanceof Contention) {
                return answer(id, "fail", Map.of("error", "" + error.getMessage(), "contention", true), connected);
            }
            if (error instanceof Fail) return answer(id, "fail", Map.of("error", "" + error.getMessage()), connected);
            if (LOGGED.add(f + error.getClass())) error.printStackTrace();
            String reason = report(error);
            if (reason != null) {
                return answer(id, definite ? "fail" : "info", Map.of("error", reason), connected && usesLocks && definite);
            }
            if (isBug(error)) return mistake(id, error);
            try {
                definite = definite || client.isDefinite((Exception) error);
            } catch (RuntimeException bug) {
                return mistake(id, bug);
            }
            // Closing the connection could release a lock that the history shows as held.
            boolean keepConnection = connected && usesLocks && definite;
            return answer(id, definite ? "fail" : "info", Map.of("error", error.toString()), keepConnection);
        }

        boolean isBug(Throwable error) {
            if (error instanceof Mistake || !(error instanceof Exception)) return true;
            // Drivers also throw these types when a connection breaks, so the place matters.
            var place = origin(error).map(frame -> frame.getClassName().replaceFirst("\\.?[^.]*$", ""));
            return BUGS.stream().anyMatch(type -> type.isInstance(error))
                && place.equals(Optional.of(sample.getClass().getPackageName()));
        }

        Answer mistake(Object id, Throwable bug) {
            String place = origin(bug).map(frame -> " (" + frame.getFileName() + ":" + frame.getLineNumber() + ")").orElse("");
            String problem = bug instanceof Mistake ? bug.getMessage() : bug + place;
            return answer(id, "info", Map.of("error", "client mistake: " + problem), false);
        }

        Answer answer(Object id, String type, Map<String, Object> fields, boolean keepConnection) {
            var all = new HashMap<>(fields);
            all.putAll(Map.of("id", id, "type", type));
            if (client != null && client.node != null) all.put("node", client.node);
            return new Answer(encode(all), keepConnection);
        }
    }

    /** Returns the innermost frame outside the JDK. */
    private static Optional<StackTraceElement> origin(Throwable error) {
        return Stream.of(error.getStackTrace()).filter(frame -> !frame.getClassName().matches("(javax?|jdk|sun)\\..*")).findFirst();
    }

    private static boolean onlyReads(Object value) {
        return value instanceof List<?> steps && steps.stream().allMatch(step -> step instanceof List<?> parts && parts.indexOf("r") == 0);
    }

    private static boolean hasPlaceholder(Object value) {
        return value instanceof List<?> pair && pair.size() == 2 && pair.get(1) == null;
    }

    private static Call callOf(String f, Object value) {
        if (value == null) return new Call(f.equals("read") ? "readAll" : f.equals("add") ? "addRow" : f, List.of());
        if (f.equals("read") && value.equals("rows")) return new Call("rows", List.of());
        if (value instanceof List<?> items && !f.equals("txn")) {
            if ((f.equals("cas") || f.equals("insert")) && items.size() == 2 && items.get(1) instanceof List<?> change) {
                var arguments = Stream.concat(items.stream().limit(1), change.stream()).toList();
                return new Call(f.equals("cas") ? f : "insertIfAbsent", arguments);
            }
            return new Call(f, hasPlaceholder(value) ? items.subList(0, 1) : items);
        }
        if (value instanceof Map<?, ?> map) {
            if (f.equals("read") && map.values().stream().allMatch(Objects::isNull)) {
                return new Call("balances", List.of(List.copyOf(map.keySet())));
            }
            var given = new HashSet<Object>(map.keySet());
            given.removeAll(IGNORED_FIELDS);
            if (FIELDS.containsKey(f) && given.equals(Set.copyOf(FIELDS.get(f)))) {
                return new Call(f, FIELDS.get(f).stream().map(map::get).toList());
            }
            if (f.equals("write") && map.containsKey("token")) return new Call("fencedWrite", List.of(value));
        }
        return new Call(f.equals("write") && value instanceof Long ? "publish" : f, List.of(value));
    }

    private static Object[] convertAll(List<?> values, Method method) {
        Type[] types = method.getGenericParameterTypes();
        return IntStream.range(0, types.length).mapToObj(i -> {
            boolean takesRest = method.isVarArgs() && i == types.length - 1;
            return convert(takesRest ? values.subList(i, values.size()) : values.get(i), types[i]);
        }).toArray();
    }

    private static Object convert(Object value, Type type) {
        if (value instanceof Long number && (type == int.class || type == Integer.class)) return Math.toIntExact(number);
        if (!(value instanceof List<?> items)) return value;
        if (type == Step.class) return new Step(items);
        if (type instanceof ParameterizedType list) {
            return new ArrayList<>(items.stream().map(item -> convert(item, list.getActualTypeArguments()[0])).toList());
        }
        if (!(type instanceof Class<?> array && array.isArray())) return value;
        Object converted = Array.newInstance(array.componentType(), items.size());
        for (int i = 0; i < items.size(); i++) Array.set(converted, i, convert(items.get(i), array.componentType()));
        return converted;
    }

    /** Returns the fields of the {@code ok} answer for what the method {@code f} returned. */
    private static Map<String, Object> answerOf(String f, Object value, Object result, boolean hasResult) {
        boolean isGrant = (f.equals("acquire") || f.equals("renew")) && result instanceof Map;
        if (CONDITIONAL.containsKey(f) && !isGrant) {
            return switch (encode(result)) {
                case "true", "1" -> Map.of();
                case "false", "0" -> throw new Contention(CONDITIONAL.get(f));
                default -> throw new Mistake("`" + f + "` must return true or false");
            };
        }
        if (UNCONDITIONAL.contains(f) && result instanceof Boolean done) {
            if (!done) throw new Mistake("`" + f + "` returned false; throw Fail if it had no effect");
            return Map.of();
        }
        // Libraries return an object for the job, which is not JSON.
        if (!hasResult || f.equals("submit") && value instanceof Long) return Map.of();
        return Collections.singletonMap("value", hasPlaceholder(value) ? Arrays.asList(((List<?>) value).get(0), result) : result);
    }

    private static void send(String line) {
        ANSWERS.println(line);
        ANSWERS.flush();
    }

    @SuppressWarnings("unchecked")
    private static <T> T cast(Object value) {
        return (T) value;
    }

    /** Returns JSON in ASCII, which every default charset preserves. */
    private static String encode(Object value) {
        if (value == null || value instanceof Boolean) return String.valueOf(value);
        if (value instanceof Number number && Double.isFinite(number.doubleValue())) return number.toString();
        if (value instanceof String text) return Notices.quote(text);
        if (value instanceof Map<?, ?> map) {
            var fields = new StringJoiner(",", "{", "}");
            map.forEach((name, item) -> {
                if (name instanceof byte[]) throw new Mistake("a key of the result is bytes; convert it");
                fields.add(encode(String.valueOf(name)) + ":" + encode(item));
            });
            return fields.toString();
        }
        // Other iterables, such as Jackson's nodes and paths, are not lists of their items.
        if (value instanceof Collection<?> items) {
            var list = new StringJoiner(",", "[", "]");
            items.forEach(item -> list.add(encode(item)));
            return list.toString();
        }
        if (value instanceof Optional<?> optional) return encode(optional.orElse(null));
        if (value instanceof Step step) return encode(Arrays.asList(step.f, step.requestedKey, step.value));
        if (value.getClass().isArray() && !(value instanceof byte[])) {
            return encode(IntStream.range(0, Array.getLength(value)).mapToObj(i -> Array.get(value, i)).toList());
        }
        throw new Mistake("a result of type " + value.getClass().getSimpleName() + " is not JSON; convert it");
    }

    /** Reads the JSON of Stormglass, which is always well-formed. */
    private static final class Parser {
        final String text;
        int at;

        Parser(String text) {
            this.text = text;
        }

        /** Skips separators, and then the given character if it is next. */
        boolean take(char expected) {
            while (" \t,:".indexOf(text.charAt(at)) >= 0) at++;
            if (text.charAt(at) != expected) return false;
            at++;
            return true;
        }

        Object value() {
            if (take('"')) return string();
            if (take('[')) {
                var list = new ArrayList<>();
                while (!take(']')) list.add(value());
                return list;
            }
            if (take('{')) {
                var map = new LinkedHashMap<>();
                while (!take('}')) map.put(value(), value());
                return map;
            }
            int start = at;
            while (" \t,]}".indexOf(text.charAt(at)) < 0) at++;
            String word = text.substring(start, at);
            if (word.equals("null")) return null;
            if (word.equals("true") || word.equals("false")) return Boolean.valueOf(word);
            if (word.contains(".") || word.contains("e")) return Double.valueOf(word);
            // A seed may need all 64 bits.
            return word.startsWith("-") ? Long.parseLong(word) : Long.parseUnsignedLong(word);
        }

        String string() {
            var result = new StringBuilder();
            for (char c; (c = text.charAt(at++)) != '"'; result.append(c)) {
                if (c != '\\') continue;
                c = text.charAt(at++);
                if (c == 'u') c = (char) HexFormat.fromHexDigits(text, at, at += 4);
                else if (Character.isLetter(c)) c = "\b\f\n\r\t".charAt("bfnrt".indexOf(c));
            }
            return result.toString();
        }
    }
}
