// Spring Session's indexed mode finds sessions by user, and learns of their end from keyspace events.
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.EnableRedisIndexedHttpSession;
import org.springframework.session.events.AbstractSessionEvent;

@EnableRedisIndexedHttpSession
public class IndexedSessions {
    static final Set<String> events = ConcurrentHashMap.newKeySet();

    static void await(String claim, BooleanSupplier holds) throws InterruptedException {
        for (int attempt = 0; !holds.getAsBoolean(); attempt++) {
            if (attempt == 900) throw new AssertionError(claim + "; events: " + events);
            Thread.sleep(100);
        }
    }

    static void visit(RedisIndexedSessionRepository sessions, int number) throws InterruptedException {
        String user = "user" + number;
        var created = sessions.createSession();
        created.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, user);
        created.setAttribute("cart", number);
        sessions.save(created);
        await("it is announced", () -> events.contains("SessionCreatedEvent " + created.getId()));

        // A login changes the ID.
        var session = sessions.findById(created.getId());
        String id = session.changeSessionId();
        sessions.save(session);
        var found = sessions.findByPrincipalName(user);
        if (!found.keySet().equals(Set.of(id)) || !found.get(id).getAttribute("cart").equals(number)) {
            throw new AssertionError(found);
        }

        if (number % 8 == 0) {
            session.setMaxInactiveInterval(Duration.ofSeconds(2));
            sessions.save(session);
            await("it expires", () -> events.contains("SessionExpiredEvent " + id));
        } else {
            sessions.deleteById(id);
            await("it is deleted", () -> events.contains("SessionDeletedEvent " + id));
        }
        await("it leaves the index", () -> sessions.findByPrincipalName(user).isEmpty());
    }

    public static void main(String[] arguments) throws Exception {
        Thread.currentThread().setContextClassLoader(IndexedSessions.class.getClassLoader());
        int port = Integer.parseInt(System.getenv("REDIS_PORT"));
        try (var context = new AnnotationConfigApplicationContext()) {
            context.registerBean(LettuceConnectionFactory.class, () -> new LettuceConnectionFactory("127.0.0.1", port));
            context.register(IndexedSessions.class);
            context.addApplicationListener(event -> {
                if (event instanceof AbstractSessionEvent it) {
                    events.add(it.getClass().getSimpleName() + " " + it.getSessionId());
                }
            });
            context.refresh();

            // Events are delivered at most once, so no session ends during the kill.
            var sessions = context.getBean(RedisIndexedSessionRepository.class);
            int count = 0;
            while (count < 8) visit(sessions, count++);
            System.out.println("working");
            System.in.read();
            while (count < 16) visit(sessions, count++);
            System.out.println("finished " + count);
        }
    }
}
