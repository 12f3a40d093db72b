// A durable set for the image `musl`: `POST /N` on port 8080 adds a number, and `GET /` lists all.
// It also logs what a fault looks like from inside, so that tests need not trust the injector.
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { PORT = 8080, MOST_ELEMENTS = 1 << 16, NOTICED_MS = 1000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long elements[MOST_ELEMENTS];
static size_t count;
static int file;

static void require(int holds, const char *what) {
    if (!holds) {
        perror(what);
        exit(1);
    }
}

static long milliseconds(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void *watch_clocks(void *unused) {
    long steady = milliseconds(CLOCK_MONOTONIC);
    long offset = milliseconds(CLOCK_REALTIME) - steady;
    for (;;) {
        usleep(20000);
        long before = milliseconds(CLOCK_MONOTONIC);
        long wall = milliseconds(CLOCK_REALTIME);
        long after = milliseconds(CLOCK_MONOTONIC);
        if (after - steady > NOTICED_MS) printf("stood still for %ld ms\n", after - steady);
        steady = after;
        // A pause between the readings is no jump.
        if (after - before > 1) continue;
        if (labs(wall - after - offset) > NOTICED_MS) printf("the clock jumped by %ld ms\n", wall - after - offset);
        offset = wall - after;
    }
    return unused;
}

// Returns the status of the answer, and writes its body.
static int perform(const char *request, FILE *body) {
    long element;
    if (sscanf(request, "POST /%ld", &element) == 1) {
        if (count == MOST_ELEMENTS) return 507;
        require(write(file, &element, sizeof element) == sizeof element && fsync(file) == 0, "write");
        elements[count++] = element;
        return 200;
    }
    fputc('[', body);
    for (size_t index = 0; index < count; index++) fprintf(body, index ? ",%ld" : "%ld", elements[index]);
    fputc(']', body);
    return 200;
}

static void *serve(void *argument) {
    int connection = (int)(long)argument;
    FILE *input = fdopen(connection, "r");
    char request[256];
    char header[256];
    while (fgets(request, sizeof request, input)) {
        while (fgets(header, sizeof header, input) && strcmp(header, "\r\n") != 0) continue;
        char *text;
        size_t length;
        FILE *body = open_memstream(&text, &length);
        pthread_mutex_lock(&lock);
        int status = perform(request, body);
        pthread_mutex_unlock(&lock);
        fclose(body);
        dprintf(connection, "HTTP/1.1 %d Done\r\nContent-Length: %zu\r\n\r\n%s", status, length, text);
        free(text);
    }
    fclose(input);
    return NULL;
}

static void spawn(void *(*work)(void *), void *argument) {
    pthread_t thread;
    require(pthread_create(&thread, NULL, work, argument) == 0, "pthread_create");
    pthread_detach(thread);
}

static void stop(int signal) {
    (void)signal;
    _exit(0);
}

int main(void) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, stop);
    file = open("/data/elements", O_RDWR | O_CREAT | O_APPEND, 0644);
    require(file >= 0 && fsync(open("/data", O_RDONLY)) == 0, "/data/elements");
    ssize_t bytes = read(file, elements, sizeof elements);
    require(bytes >= 0, "read");
    count = bytes / sizeof *elements;
    // A power failure can leave a part of the last element.
    require(ftruncate(file, count * sizeof *elements) == 0, "ftruncate");

    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};
    require(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 64) == 0, "listen");
    printf("started with %zu elements\n", count);
    spawn(watch_clocks, NULL);
    for (;;) {
        int connection = accept(listener, NULL, NULL);
        if (connection >= 0) spawn(serve, (void *)(long)connection);
    }
}
