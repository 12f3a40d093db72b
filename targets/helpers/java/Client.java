import java.io.*;
import java.net.*;
import java.util.*;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * Translates Stormglass's operations into the store's requests. If an answer breaks a rule of your own, call
 * {@code violation("why")}.
 */
public class Client extends Stormglass {
    private final Queue<Socket> idle = new ConcurrentLinkedQueue<>();

    /** A run keeps this object after errors. Say false unless your driver reconnects and is thread-safe. */
    public Boolean reconnects() { return true; }

    public void connect() throws IOException { idle.add(dial()); }
    public void close() throws IOException { for (Socket socket : idle) socket.close(); }

    private Socket dial() throws IOException {
        var socket = new Socket();
        socket.connect(new InetSocketAddress(host, port), timeout);
        socket.setSoTimeout(timeout);
        return socket;
    }

    /** Stands in for a driver with a pool, which reuses a connection only after a complete reply. */
    private Scanner ask(String format, Object... values) throws IOException {
        Socket socket = Objects.requireNonNullElseGet(idle.poll(), () -> noEffect(this::dial));
        var reply = new StringBuilder();
        try {
            socket.getOutputStream().write(String.format(Locale.ROOT, format + "\n", values).getBytes());
            var replies = new BufferedInputStream(socket.getInputStream());
            for (int next; (next = replies.read()) != '\n'; reply.append((char) next)) {
                if (next < 0) throw new EOFException("the store closed the connection");
            }
        } catch (IOException error) {
            socket.close();
            throw error;
        }
        idle.add(socket);
        if ("ERROR".contentEquals(reply)) throw new IOException("unexpected reply " + reply);
        return new Scanner(reply.toString());
    }

    public Optional<Long> read(String key) throws IOException { return ask("GET %s", key).tokens().map(Long::valueOf).findAny(); }
    public void write(String key, long value) throws IOException { ask("SET %s %d", key, value); }
    public boolean cas(String key, long from, long to) throws IOException { return ask("CAS %s %d %d", key, from, to).hasNext("OK"); }
    public void add(long element) throws IOException { ask("ADD %d", element); }
    public List<Long> readAll() throws IOException { return ask("ALL").tokens().map(Long::valueOf).toList(); }

    public static void main(String[] args) throws IOException { serve(Client::new); }
}
