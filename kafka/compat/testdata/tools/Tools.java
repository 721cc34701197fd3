import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import java.util.concurrent.atomic.AtomicReference;

import org.apache.kafka.common.utils.Exit;

/**
 * Runs several of Kafka's tools in one JVM. Each line of the input is a main class and its arguments.
 * A line of dashes ends the output of each.
 */
public class Tools {
    public static void main(String[] args) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            // Exiting ends the tool instead of the JVM. Some tools catch that and exit again.
            AtomicReference<Error> firstExit = new AtomicReference<>();
            Exit.setExitProcedure((status, message) -> {
                firstExit.compareAndSet(null, new Error(status == 0 ? "" : "exit status " + status));
                throw firstExit.get();
            });
            try {
                Class.forName(words[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            } catch (InvocationTargetException e) {
                System.out.println(e.getCause().getMessage());
            }
            System.out.println("--------");
        }
        Runtime.getRuntime().halt(0);
    }
}
