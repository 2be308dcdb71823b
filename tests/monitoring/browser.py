"""The dashboard's page in a headless Chromium."""

import shutil

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

from fixture import await_value

WIDTH = 1280


class Browser:
    def __init__(self, profile, screenshots):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        # The tests run as root, for whom Chromium has no sandbox.
        for flag in ("headless", "no-sandbox", "disable-gpu", "disable-dev-shm-usage", "disable-background-networking",
                     "disable-component-update", "disable-sync", "no-first-run", f"user-data-dir={profile}"):
            options.add_argument(f"--{flag}")
        options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.screenshots = screenshots
        screenshots.mkdir(exist_ok=True)
        self.resize(WIDTH, 900)

    def evaluate(self, expression, *arguments):
        return self.driver.execute_script(f"return {expression}", *arguments)

    def find(self, selector):
        return self.driver.find_element(By.CSS_SELECTOR, selector)

    def texts(self, selector):
        return self.evaluate("[...document.querySelectorAll(arguments[0])].map((each) => each.textContent)", selector)

    def await_text(self, selector, part):
        def look():
            text = "\n".join(self.texts(selector))
            return part if part in text else text

        await_value(selector, look, part)

    def await_count(self, selector, count):
        await_value(f"the number of {selector}", lambda: len(self.texts(selector)), count)

    def prefer(self, scheme):
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def resize(self, width, height):
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

    def screenshot(self, name, width=WIDTH):
        self.resize(width, self.evaluate("document.body.scrollHeight"))
        self.driver.save_screenshot(str(self.screenshots / f"{name}.png"))
