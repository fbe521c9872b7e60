// A slow line between two open TUN devices. It stands in for netem, which not every kernel has.

#include <err.h>
#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

struct packet {
    struct packet *next;
    double due;
    ssize_t length;
    char bytes[1500];
};

// One direction. Times are in seconds.
struct way {
    int from, to;
    double bytes_per_s, delay, queue, loss;
    double busy_until;
    struct packet *first, *last;
};

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void append(struct way *way, const struct packet *packet) {
    struct packet *kept = malloc(sizeof *kept);
    if (!kept) err(1, "malloc");
    *kept = *packet;
    if (way->first) {
        way->last->next = kept;
    } else {
        way->first = kept;
    }
    way->last = kept;
}

// Drops what would wait for longer than the queue allows, as a modem does.
static void take(struct way *way) {
    struct packet packet = {0};
    while ((packet.length = read(way->from, packet.bytes, sizeof packet.bytes)) > 0) {
        double arrival = now();
        double start = fmax(arrival, way->busy_until);
        if (start - arrival > way->queue || drand48() < way->loss) continue;
        way->busy_until = start + packet.length / way->bytes_per_s;
        packet.due = way->busy_until + way->delay;
        append(way, &packet);
    }
}

// Returns how long this direction may sleep.
static double deliver(struct way *way) {
    while (way->first) {
        struct packet *packet = way->first;
        double wait = packet->due - now();
        if (wait > 0) return wait;
        // A device that is down loses the packet.
        (void)!write(way->to, packet->bytes, packet->length);
        way->first = packet->next;
        free(packet);
    }
    return 60;
}

int main(int count, char **args) {
    if (count != 8) errx(2, "usage: MIDDLE_FD HOST_FD DOWN_KBIT UP_KBIT RTT_MS QUEUE_MS LOSS_PCT");
    struct way down = {
        .from = atoi(args[1]),
        .to = atoi(args[2]),
        .bytes_per_s = atof(args[3]) * 1000 / 8,
        .delay = atof(args[5]) / 1000 / 2,
        .queue = atof(args[6]) / 1000,
        .loss = atof(args[7]) / 100,
    };
    struct way up = down;
    up.from = down.to;
    up.to = down.from;
    up.bytes_per_s = atof(args[4]) * 1000 / 8;

    srand48(getpid());
    struct pollfd ends[] = {{.fd = down.from, .events = POLLIN}, {.fd = up.from, .events = POLLIN}};
    while (!((ends[0].revents | ends[1].revents) & POLLERR)) {
        take(&down);
        take(&up);
        poll(ends, 2, ceil(fmin(deliver(&down), deliver(&up)) * 1000));
    }
}
