import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.util.Properties;

/** Prints each event of Debezium's embedded engine as a line. The arguments are its properties, as NAME=VALUE. */
public class Follow {
    public static void main(String[] arguments) {
        Properties properties = new Properties();
        for (String argument : arguments) {
            String[] parts = argument.split("=", 2);
            properties.setProperty(parts[0], parts[1]);
        }
        DebeziumEngine.create(Json.class)
            .using(properties)
            .notifying(event -> System.out.println(event.value()))
            .build()
            .run();
        System.exit(1);
    }
}
