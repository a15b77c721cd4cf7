ARG BASE=maven:3-eclipse-temurin-17
FROM ${BASE}
WORKDIR /app
COPY pom.xml .
RUN mvn --batch-mode --quiet package dependency:copy-dependencies
COPY src src
RUN mvn --batch-mode --quiet package
# A run restarts the service about ten times. These options and the class archive shorten each start.
ENV CLASSPATH=target/billing-1.jar:target/dependency/* \
    JDK_JAVA_OPTIONS="-Xmx192m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
RUN java -XX:ArchiveClassesAtExit=billing.jsa -Xlog:cds=off -Dspring.context.exit=onRefresh shop.Billing
CMD ["java", "-XX:SharedArchiveFile=billing.jsa", "shop.Billing"]
