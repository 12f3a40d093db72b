import java.util.*;
import java.util.concurrent.*;

/** The client of helpers.rs. A key, or the option `mode` in `connect`, selects how a method ends. */
public class Client extends Stormglass {
    static final CountDownLatch GATE = new CountDownLatch(1);
    static volatile int writes;
    static final String RULE = "the rule\n\ud800" + "x".repeat(1_000_000);
    int calls;

    Object act(String how) throws Exception {
        System.out.println("noise");
        switch (how) {
            case "refused", "definite" -> throw new java.net.ConnectException(how);
            case "rejected" -> throw new Fail(how);
            case "early" -> noEffect(() -> act("refused"));
            case "early-bug" -> noEffect(() -> act("bug"));
            case "bug" -> Long.parseLong(how);
            case "library" -> new org.xml.sax.helpers.AttributesImpl().removeAttribute(1);
            case "hang" -> GATE.await();
            case "violation" -> violation(RULE);
            case "assertion" -> { assert how.isEmpty() : RULE; }
            case "early-assertion" -> noEffect(() -> act("assertion"));
            case "library-assertion" -> {
                var error = new AssertionError(how);
                error.setStackTrace(new StackTraceElement[] {new StackTraceElement("org.driver.Pool", "take", "Pool.java", 1)});
                throw error;
            }
            case "late-assertion" -> { act("hang"); act("assertion"); }
            case "background-assertion" -> {
                var thread = new Thread(() -> { throw new AssertionError(RULE); });
                thread.start();
                thread.join();
            }
        }
        return null;
    }

    static final Map<String, Object> RESULTS = Map.of(
        "k", 7, "bytes", new byte[1], "list", List.of(new byte[1]), "key", Map.of(new byte[1], 7),
        "iterable", (Iterable<Object>) java.util.Collections::emptyIterator);

    public Boolean reconnects() { return Optional.ofNullable(System.getenv("RECONNECTS")).map(Boolean::valueOf).orElse(null); }
    public void connect() throws Exception { act(options.get("mode")); }
    public void close() throws Exception { act(options.get("closing")); }
    public boolean isDefinite(Exception error) { return error.getMessage().equals("definite"); }
    public Object read(String key) throws Exception { act(key); return RESULTS.get(key); }
    public void write(String key, int value) throws Exception { writes++; act(key); }
    public Boolean cas(String key, long from, long to) throws Exception { act(key); return key.equals("silent") ? null : from < to; }
    public long[] readAll() { return new long[0]; }
    public List<Step> txn(List<Step> steps) throws Exception { act(steps.get(0).key); steps.get(0).value = 7; return steps; }
    public Object acquire() { return CompletableFuture.completedFuture(Map.of("lease_ms", 5)); }
    public Object balances(List<String> names) { return Map.of(names.get(0), 1); }
    public Object poll(String key, int from) throws Exception { act(key); return new int[][] {{from, 1}}; }
    public Object echoAll(Object... items) { return items; }
    public long[] effects() throws Exception { act(options.getOrDefault("listing", "")); return new long[] {3, 3}; }
    public int age() { return ++calls; }
    public int unblock() { GATE.countDown(); return writes; }

    public static void main(String[] args) throws Exception { serve(Client::new); }
}
